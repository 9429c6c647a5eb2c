//! Large pipelined replies: a client receives all of them, and other clients of its node are not disturbed.

use anyhow::{Result, ensure};
use tests::cluster::Cluster;
use tests::resp::{Connection, ask};
use tests::suite;

/// Number of the largest values that each of two clients reads: together more than fits into one message
/// between nodes.
const VALUES: usize = 800;
const VALUE_BYTES: usize = 64 * 1024;

#[test]
fn pipelined_getdel_gets_every_reply() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let port = cluster.redis(cluster.followers().await?[0]);
        let value = vec![b'x'; VALUE_BYTES];
        let clients = (0..2).map(|client| take_all(port, client, &value));
        futures_util::future::try_join_all(clients).await?;
        ensure!(ask(port, &["SET", "small", "1"]).await?.is_ok(), "another client is not served");
        Ok(())
    });
}

/// Sets [`VALUES`] keys, and then takes them all with one pipeline of `GETDEL`. Fails unless each reply has
/// the whole value.
async fn take_all(port: u16, client: usize, value: &[u8]) -> Result<()> {
    let mut connection = Connection::open(port).await?;
    let keys: Vec<String> = (0..VALUES).map(|key| format!("{client}-{key}")).collect();
    for batch in keys.chunks(50) {
        batch.iter().for_each(|key| connection.push(&[b"SET", key.as_bytes(), value]));
        connection.flush().await?;
        for _ in batch {
            ensure!(connection.next().await?.is_ok(), "the value was not set");
        }
    }

    keys.iter().for_each(|key| connection.push(&[b"GETDEL", key.as_bytes()]));
    connection.flush().await?;
    for key in &keys {
        let taken = connection.next().await?;
        ensure!(taken.text()?.len() == VALUE_BYTES, "{key}: {taken:?}");
    }
    Ok(())
}
