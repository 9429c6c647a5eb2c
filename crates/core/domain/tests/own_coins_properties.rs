//! Property of `long_only` on Spot, under any sequence of trades by the bot and by hand: a sale passes
//! exactly as far as the bot has its coins in the worst case, in which each unassigned sale by hand has taken
//! them. And no stop outgrows its position, wherever that has gone.
//!
//! All quantities are in thousandths of a coin.

use domain::orders::Order;
use proptest::prelude::*;

use crate::desk::decimal;
use crate::desk_log::Script;

#[derive(Clone, Copy, Debug)]
enum Step {
    Buy {
        quantity: i64,
        fee: i64,
    },
    /// The bot sells this much, or all that it has ordered in its open trade.
    Sell(Option<i64>),
    TradeByHand {
        side: &'static str,
        quantity: i64,
    },
    /// The operator says that the sales by hand were of the holdings.
    Assign,
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn sales_never_take_holdings(steps in prop::collection::vec(step(), 1..16)) {
        let mut desk = Desk::default();
        desk.run("raise 9");
        desk.run("strategy mm protect_positions=true");
        desk.run("limit account main long_only=true");

        for step in steps {
            desk.take(step);
        }
    }

    #[test]
    fn stop_fits_after_assignment(tenths in 1..=20_i64, change in desk_change()) {
        let mut desk = Desk::default();
        desk.run("raise 9");
        desk.run("strategy mm protect_positions=true");
        desk.run("limit account main long_only=true");
        desk.take(Step::Buy { quantity: 2000, fee: 0 });
        desk.run("sell 2 BTCUSDT type=STOP_LOSS stop=900 key=stop");
        desk.run("venue stop open 0");
        let (commands, holder) = change;
        for command in commands {
            desk.run(command);
        }

        desk.take(Step::TradeByHand { side: "SELL", quantity: tenths * 100 });
        desk.run(&format!("adjust \"-{}\" from=by_hand to={holder}", coins(tenths * 100)));
        desk.run("stand_in stop strategy=mm");
        desk.run("stand_in stop strategy=new");

        let staying = desk.script.state.orders().iter().filter(|order| order.is_stop() && order.cancels.is_empty());
        let left = (tenths < 20).then(|| decimal(&coins(2000 - tenths * 100)));
        prop_assert_eq!(Vec::from_iter(staying.filter_map(|stop| stop.open_quantity())), Vec::from_iter(left));
    }
}

/// Generates the commands that keep, remove or rename the strategy `mm`, and the holder of its coins after
/// them.
fn desk_change() -> impl Strategy<Value = (Vec<&'static str>, &'static str)> {
    let removal = vec!["drop mm", "strategy new lease=new protect_positions=true", "configure"];
    let renaming = [removal.clone(), vec!["adjust \"2\" to=new", "adjust \"-2\" to=mm"]].concat();
    prop::sample::select(vec![(Vec::new(), "mm"), (removal, "mm"), (renaming, "new")])
}

/// Generates quantities of whole tenths, and fees that are far less than a tenth together, so that no order
/// is dust.
fn step() -> impl Strategy<Value = Step> {
    let quantity = || (1..20_i64).prop_map(|tenths| tenths * 100);
    let side = prop::sample::select(vec!["SELL", "SELL", "BUY"]);
    prop_oneof![
        3 => (quantity(), 0..3_i64).prop_map(|(quantity, fee)| Step::Buy { quantity, fee }),
        4 => prop::option::of(quantity()).prop_map(Step::Sell),
        2 => (side, quantity()).prop_map(|(side, quantity)| Step::TradeByHand { side, quantity }),
        1 => Just(Step::Assign),
    ]
}

#[derive(Default)]
struct Desk {
    script: Script,
    trades: u64,
    position: i64,
    /// Coins that the bot has in the worst case.
    certain: i64,
    /// Fees since the position was last closed.
    fees: i64,
    sold_by_hand: i64,
}

impl Desk {
    fn take(&mut self, step: Step) {
        self.trades += 1;
        let number = self.trades;

        match step {
            Step::Buy { quantity, fee } => {
                let [ordered, paid] = [quantity, fee].map(coins);
                self.run(&format!("buy {ordered} BTCUSDT at 1000 key=o{number}"));
                self.run(&format!(
                    "venue o{number} trade t{number} {ordered} at=1000 fee={paid}/BTC ms={number}"
                ));
                self.position += quantity - fee;
                self.certain += quantity - fee;
                self.fees += fee;
            }
            Step::Sell(quantity) => self.sell(quantity.unwrap_or(self.position + self.fees).max(100)),
            Step::TradeByHand { side, quantity } => {
                let traded = coins(quantity);
                self.run(&format!(
                    "venue trade t{number} {traded} id=x{number} as=venue terms={side}/{traded} at=1000 ms={number}"
                ));
                if side == "SELL" {
                    self.certain = (self.certain - quantity).max(0);
                    self.sold_by_hand += quantity;
                }
            }
            Step::Assign if self.sold_by_hand > 0 => {
                self.run(&format!("adjust \"-{}\" from=by_hand", coins(self.sold_by_hand)));
                (self.certain, self.sold_by_hand) = (self.position, 0);
            }
            Step::Assign => {}
        }
    }

    /// Submits a sale, compares the authorised quantity with the worst case, and fills it.
    fn sell(&mut self, asked: i64) {
        let number = self.trades;
        let answer = self.run(&format!("sell {} BTCUSDT at 1000 key=o{number}", coins(asked)));

        let is_cut = self.certain == self.position && self.position > 0 && asked <= self.position + self.fees;
        let expected = (asked <= self.certain || is_cut).then(|| asked.min(self.certain));

        let newest = self.script.state.orders().iter().max_by_key(|order| order.id).map(|row| &**row);
        let authorized = newest.filter(|_| answer.contains("is authorized")).and_then(Order::open_quantity);
        assert_eq!(authorized, expected.map(|quantity| decimal(&coins(quantity))), "{answer}");

        if let Some(quantity) = expected {
            self.run(&format!("venue o{number} trade t{number} {} at=1000 ms={number}", coins(quantity)));
            self.position -= quantity;
            self.certain -= quantity;
            self.fees = if self.position == 0 { 0 } else { self.fees };
        }
    }

    fn run(&mut self, command: &str) -> String {
        goldenscript::generate(&mut self.script, &format!("{command}\n---\n")).expect("the command is valid")
    }
}

fn coins(thousandths: i64) -> String {
    format!("{}.{:03}", thousandths / 1000, thousandths % 1000)
}
