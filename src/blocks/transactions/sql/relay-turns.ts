// Decides which process relays an outbox. Each outbox name has one leader, but the name may be used on several
// tables, and nothing identifies a table reliably across aliases and failovers. So a standby whose rows are not being
// sent requests the leader's role, and the leader gives it up between two batches.
import { anySignal, LinkedSignal } from '../../../core/base/any-signal.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { followRange } from '../../../core/block/range-follower.ts'
import { holdRole, type Role } from '../../../core/block/role.ts'
import { pause, untilAborted } from '../../../core/contracts/waiting.ts'
import type { Relay } from './relay.ts'

/** Relays whenever this process holds the role, until the signal fires. Never rejects. */
export async function relayInTurns(
  role: Role,
  relay: Pick<Relay<unknown>, 'run' | 'firstDue' | 'turnMs'>,
  signal: AbortSignal,
): Promise<void> {
  const { world } = role
  const requestRole = { ...role, key: `${role.key}/next` }
  let request: LinkedSignal | undefined
  let isActive = false
  const requestWhileStalled = async (): Promise<void> => {
    for (
      let previousFirstRow: string | undefined;
      !signal.aborted;
      await pause(world, relay.turnMs, signal)
    ) {
      // The active relay reports it if the database is down.
      const firstRow = isActive ? undefined : await relay.firstDue().catch(() => undefined)
      if (isActive || firstRow === undefined || firstRow !== previousFirstRow) request?.abort()
      else if (request?.signal.aborted !== false) {
        const asking = (request = new LinkedSignal([signal])).signal
        void holdRole(requestRole, asking, ({ lost }) =>
          untilAborted(new Promise(() => {}), anySignal([asking, lost])),
        )
      }
      previousFirstRow = firstRow
    }
  }
  const lead = async (ended: AbortSignal, isHeld: () => boolean): Promise<void> => {
    // A process that requested the role keeps it for a whole turn. Any other gives it up at the first request.
    const untilMs = world.clock.monotonicMs() + (request?.signal.aborted === false ? relay.turnMs : 0)
    let isRequested = false
    const onState = ({ kvs }: { kvs: { size: number } }) => void (isRequested = kvs.size > 0)
    followRange({ ...role, range: prefixRange(requestRole.key), signal: ended, onState }).catch(() => {})
    request?.abort()
    isActive = true
    await relay.run(ended, isHeld, () => isRequested && world.clock.monotonicMs() >= untilMs)
  }
  void requestWhileStalled()
  for (; !signal.aborted; await pause(world, relay.turnMs, signal)) {
    const turn = new LinkedSignal([signal])
    await holdRole(role, turn.signal, async (hold) => {
      const ended = new LinkedSignal([signal, hold.lost])
      await lead(ended.signal, () => hold.isHeld).finally(() => ((isActive = false), ended.abort()))
      if (hold.isHeld) turn.abort()
    })
    // The role was not given up on request, so the store has been closed.
    if (!turn.signal.aborted) return
  }
}
