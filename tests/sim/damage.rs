//! What must hold when a start follows damage to a file.
//!
//! If the start finds no damage, nothing may be gone, and the run goes on with all its checks. If it finds
//! some, nobody can name the lost messages. The run then ends with the check that the damage has a receipt,
//! whenever the power goes again. The trials of `bad_flash` go on from there.

use gatewayd_base::ids::BatchNumber;
use gatewayd_broker::LossReason;
use gatewayd_store::DamageCause;

use crate::model::Check;
use crate::world::World;

/// How often the power goes while the receipt is on its way to flash, at most.
const CUTS_MAX: u64 = 3;
/// Batches within which a receipt must be on flash.
const BATCHES_MAX: u32 = 20;

/// Judges the start that has just been made, and tells whether the run ends with it. The last machine knew
/// all batches up to `persisted` to be on flash.
pub fn ends_run(world: &mut World, persisted: BatchNumber) -> Result<bool, String> {
    let findings = &world.machine.workers.findings;
    let is_last_record_gone = findings.store.unfinished.is_some_and(|batch| batch <= persisted);
    if findings.damage.is_empty() && !is_last_record_gone {
        return findings.series_ahead.clone().map_or(Ok(false), Err);
    }
    let is_of_failing_disk = world.outcome.faults > 0
        && matches!(findings.damage_cause, Some(DamageCause::Unreadable | DamageCause::MendingCutOff));
    if world.outcome.damages == 0 && !is_of_failing_disk {
        return Err(format!("the start found damage where none was done: {findings:?}"));
    }
    if findings.damage.is_empty() {
        // No start can tell this from a write that the power cut off. docs/reference/durability.md states the
        // limit.
        world.outcome.last_record_damaged = 1;
    } else {
        world.outcome.damage_reported = 1;
        receipt_stays(world)?;
    }
    Ok(true)
}

fn receipt_stays(world: &mut World) -> Check {
    has_receipt(world)?;
    for _ in 0..world.random.below(CUTS_MAX + 1) {
        let operation = world.machine.disk.operations() + world.random.below(8);
        world.machine.disk.power_cut_at(operation);
        write_everything(world)?;
        let (disk, _) = world.machine.cut();
        world.start_again(disk)?;
        has_receipt(world)?;
    }
    while world.machine.disk.power_is_off() {
        let (disk, _) = world.machine.cut();
        world.start_again(disk)?;
    }
    world.machine.disk.power_cut_at(u64::MAX);
    world.end_of_full_disk();
    write_everything(world)?;
    let (disk, _) = world.machine.stop(&mut world.trace, world.now)?;
    world.start_again(disk)?;
    has_receipt(world)
}

fn has_receipt(world: &World) -> Check {
    let mut receipts = world.machine.gateway.broker().loss_receipts();
    if receipts.any(|receipt| receipt.reason == LossReason::Damage) {
        return Ok(());
    }
    Err(format!("a start found damage, and there is no receipt: {:?}", world.machine.workers.findings))
}

/// Writes batches until none is left, or the power goes.
fn write_everything(world: &mut World) -> Check {
    let World { machine, trace, now, .. } = world;
    for _ in 0..BATCHES_MAX {
        machine.close_batch_now(trace, *now)?;
        if !machine.is_writing() {
            return Ok(());
        }
        machine.workers.write_batch();
        if machine.disk.power_is_off() {
            return Ok(());
        }
        machine.report(trace, *now);
        machine.check_conservation()?;
        if machine.workers.store().is_failing() {
            machine.disk.set_capacity(u64::MAX);
        }
    }
    Err("the batches after a damaged start do not end".into())
}
