//! Runs every command of `docs/operations.md` and compares its output with the text. Each section starts with
//! three new nodes.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use tests::manual::{Machines, SHOWN_WITHIN, sections};
use tests::{suite, wait};

const MANUAL: &str = include_str!("../../../../../docs/operations.md");

/// Starts three nodes, and causes the failure that the section with this title assumes.
async fn prepare(title: &str) -> Result<Machines> {
    let mut machines = Machines::start(title != "All nodes are lost").await?;
    match title {
        "Replace a node" => {
            machines.lose(3).await?;
            machines.install(4, 0);
        }
        "Two of three nodes are lost" => {
            machines.lose(2).await?;
            machines.lose(3).await?;
        }
        "A virtual machine or backup was restored" => {
            machines.systemctl(2, "stop").await?;
            let data = machines.stopped[&2].data.clone();
            let copy = data.with_extension("copy");
            copy_directory(&data, &copy)?;
            machines.systemctl(2, "start").await?;
            // Without the other follower a write needs the confirmation of node 2, so the leader knows of it.
            let other = if machines.cli().status().await?.leader == Some(3) { 1 } else { 3 };
            machines.systemctl(other, "stop").await?;
            let acquire = ["lease", "acquire", "desk", "--holder", "a", "--ttl", "1s", "--take-over"];
            for _ in 0..20 {
                wait::until(SHOWN_WITHIN, "a write", || async {
                    machines.cli().json(&acquire).await.map(Some)
                })
                .await?;
            }
            machines.systemctl(other, "start").await?;
            let caught_up = wait::until(SHOWN_WITHIN, "all nodes to catch up", || async {
                Ok(machines.cli().status().await?.nodes.iter().all(|node| node.lag == Some(0)).then_some(()))
            });
            caught_up.await?;

            // Node 2 returns with the old copy, which lacks entries that it has confirmed.
            machines.systemctl(2, "stop").await?;
            std::fs::remove_dir_all(&data)?;
            std::fs::rename(&copy, &data)?;
            machines.systemctl(2, "start").await?;
        }
        "The addresses have changed" => {
            machines.systemctl(2, "stop").await?;
            let mut file = machines.stopped.remove(&2).context("it was stopped")?;
            file.first_port = machines.ports.base + 501;
            machines.stopped.insert(2, file);
            machines.systemctl(2, "start").await?;
        }
        _ => {}
    }
    Ok(machines)
}

fn copy_directory(from: &std::path::Path, to: &std::path::Path) -> Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            true => copy_directory(&entry.path(), &to.join(entry.file_name()))?,
            false if !entry.file_type()?.is_file() => {}
            false => drop(std::fs::copy(entry.path(), to.join(entry.file_name()))?),
        }
    }
    Ok(())
}

#[test]
fn manual_shows_real_output() {
    suite::parallel(async {
        let sections = sections(MANUAL);
        ensure!(
            sections.iter().map(|(_, steps)| steps.len()).sum::<usize>() > 20,
            "the manual has too few commands"
        );

        for (title, steps) in sections.into_iter().filter(|(_, steps)| !steps.is_empty()) {
            let mut machines = prepare(title).await.with_context(|| title.to_owned())?;
            for step in &steps {
                let ran = machines.run(step, &BTreeMap::new()).await;
                ran.with_context(|| format!("{title}: {}$ {}", step.host, step.command))?;
                if step.command == "tenure member add" || step.command.starts_with("tenure member add ") {
                    let id = machines.added.context("no id")?;
                    machines.install(4, id);
                }
                // The last command of that section runs on a stopped node.
                if step.command.starts_with("tenure member update 2") && step.host == "desk" {
                    machines.systemctl(1, "stop").await?;
                }
            }
        }
        Ok(())
    });
}
