//! Runs the target that `FUZZ_TARGET` names under libFuzzer, after it has put the target's examples into the
//! folder `FUZZ_CORPUS`.
#![no_main]
#![expect(clippy::disallowed_methods, reason = "the environment chooses the target")]

use std::path::PathBuf;
use std::sync::LazyLock;
use std::{env, fs};

use gatewayd_test_fuzz::{TARGETS, Target};

static TARGET: LazyLock<&Target> = LazyLock::new(|| {
    let name = env::var("FUZZ_TARGET").expect("FUZZ_TARGET is set");
    TARGETS.iter().find(|target| target.name == name).expect("FUZZ_TARGET names a target")
});

fn write_examples() {
    let corpus = PathBuf::from(env::var_os("FUZZ_CORPUS").expect("FUZZ_CORPUS is set"));
    for (number, example) in (TARGET.examples)().into_iter().enumerate() {
        assert!((TARGET.run)(&example), "example {number} is not understood");
        fs::write(corpus.join(format!("example-{number}")), example).expect("the corpus can be written");
    }
}

libfuzzer_sys::fuzz_target!(init: write_examples(), |input: &[u8]| {
    (TARGET.run)(input);
});
