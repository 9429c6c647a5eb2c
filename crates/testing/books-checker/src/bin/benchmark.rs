//! Runs the benchmark of the books: `books-benchmark [FILLS]`, with the number of fills of a day.

use std::process::ExitCode;

use peak_alloc::PeakAlloc;

#[global_allocator]
static ALLOCATOR: PeakAlloc = PeakAlloc;

const FILLS_OF_A_DAY: u64 = 100_000;

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn main() -> ExitCode {
    let Ok(fills) = std::env::args().nth(1).map_or(Ok(FILLS_OF_A_DAY), |fills| fills.parse()) else {
        eprintln!("usage: books-benchmark [FILLS]");
        return ExitCode::from(2);
    };

    books_checker::volume::run(fills, &ALLOCATOR).await;
    ExitCode::SUCCESS
}
