import { assert } from '../../core/base/assert.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { type RaftOptions, raftDefaults } from './types.ts'

/** Fills in Raft's default options, and asserts that the result is valid. */
export function completeOptions(given: Partial<RaftOptions> & Pick<RaftOptions, 'id'>): RaftOptions {
  const options = withDefaults(raftDefaults, given)
  const { id, electionTimeoutMs, heartbeatMs, leaseDriftMax, announceDelayMs } = options
  assert(Number.isSafeInteger(id) && id > 0, 'id is an integer > 0', { id })
  assert(heartbeatMs > 0, 'heartbeatMs is > 0', { heartbeatMs })
  assert(electionTimeoutMs >= 2 * heartbeatMs, 'electionTimeoutMs is at least twice heartbeatMs', {
    electionTimeoutMs,
    heartbeatMs,
  })
  assert(leaseDriftMax >= 0 && leaseDriftMax < 1, 'leaseDriftMax is 0 or more, and below 1', {
    leaseDriftMax,
  })
  assert(announceDelayMs >= 0 && announceDelayMs <= heartbeatMs, 'announceDelayMs is at most heartbeatMs', {
    announceDelayMs,
  })
  const names = [
    'messageBytesMax',
    'inflightMessagesMax',
    'inflightBytesMax',
    'uncommittedBytesMax',
    'pendingReadsMax',
  ] as const
  for (const name of names) {
    const value = options[name]
    assert(Number.isSafeInteger(value) && value > 0, `${name} is an integer > 0`, { [name]: value })
  }
  return options
}
