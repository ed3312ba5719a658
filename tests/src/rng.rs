//! Reproducible randomness: a seed is enough to replay a failure.

/// A small pseudorandom number generator (splitmix).
pub struct SeededRng(u64);

impl SeededRng {
    /// Creates a generator. The same seed gives the same sequence.
    pub fn new(seed: u64) -> SeededRng {
        SeededRng(seed)
    }

    /// Returns a number in `0..sides`.
    ///
    /// # Panics
    /// If `sides` is 0.
    pub fn below(&mut self, sides: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^= mixed >> 31;
        usize::try_from(mixed % sides as u64).expect("it is less than a usize")
    }

    /// Returns true with probability 1/`times`.
    pub fn one_in(&mut self, times: usize) -> bool {
        self.below(times) == 0
    }

    /// Picks a random element.
    ///
    /// # Panics
    /// If `among` is empty.
    pub fn pick<T: Clone>(&mut self, among: &[T]) -> T {
        among[self.below(among.len())].clone()
    }

    /// Picks a random element with a probability proportional to its weight.
    ///
    /// # Panics
    /// If all weights are 0.
    pub fn pick_weighted<T: Clone>(&mut self, among: &[(usize, T)]) -> T {
        let mut left = self.below(among.iter().map(|(weight, _)| weight).sum());
        for (weight, one) in among {
            if left < *weight {
                return one.clone();
            }
            left -= weight;
        }
        unreachable!("the roll is below the sum of the weights")
    }
}

/// Returns the seed of a randomised test, and prints it. It is 1 unless `REMPART_SEED` is set, as it is in soak parts, so that a
/// retry or a rerun meets the same case.
///
/// # Panics
/// If `REMPART_SEED` is not a number.
pub fn test_seed() -> u64 {
    let seed =
        std::env::var("REMPART_SEED").map_or(1, |text| text.parse().expect("REMPART_SEED is a number"));
    eprintln!("REMPART_SEED={seed}");
    seed
}
