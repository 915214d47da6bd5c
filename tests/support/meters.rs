//! Generates the values of healthy meters.

use gatewayd_base::random::Random;

/// The tops of 16-bit and 32-bit registers, which devices send as error codes.
const ERROR_CODES: [u64; 4] = [32_767, 65_535, 2_147_483_647, 4_294_967_295];

/// Up to `count_max` values that begin above zero, never fall and include no error code. The first value, the idle
/// step, and the size and the frequency of loads are drawn independently, each over several orders of magnitude.
pub fn rising_values(random: &mut Random, count_max: u64) -> Vec<u64> {
    let magnitude = |random: &mut Random, digits_max: u64| 10_u64.pow(random.below(digits_max + 1) as u32);
    let first_max = magnitude(random, 9);
    let idle_max = 1 + magnitude(random, 2);
    let readings_per_load = 2 + random.below(count_max / 2);

    let mut value = 1 + random.below(first_max);
    let mut values = Vec::new();
    for _ in 0..2 + random.below(count_max - 1) {
        value += u64::from(ERROR_CODES.contains(&value));
        values.push(value);

        let is_load = random.below(readings_per_load) == 0;
        let step_max = if is_load { magnitude(random, 9) } else { idle_max };
        value += random.below(step_max);
    }
    values
}
