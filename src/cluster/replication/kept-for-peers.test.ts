import { expect, test } from 'vitest'
import type { RaftStatus } from '../../protocols/raft/types.ts'
import { KeptForPeers } from './kept-for-peers.ts'

const matching = (matchIndex?: number) => () =>
  ({ progress: new Map(matchIndex === undefined ? [] : [[2, { matchIndex }]]) }) as unknown as RaftStatus

function sending(entryBytes = 100): KeptForPeers {
  const kept = new KeptForPeers()
  kept.sending(2, 1_000)
  kept.applied(entryBytes)
  return kept
}

test('the log is kept from the state that a peer is sent, until the peer has caught up', () => {
  const kept = sending()
  expect(kept.keepEntries(1_005, 10, matching(0))).toBe(10)
  expect(kept.keepEntries(9_000, 10, matching(0))).toBe(8_000)
  expect(kept.keepEntries(9_500, 10, matching(4_000))).toBe(5_500)
  expect(kept.keepEntries(9_600, 10, matching(9_595))).toBe(10)
  expect(kept.keepEntries(20_000, 10, matching(9_595))).toBe(10)
})

test('nothing is kept for a peer that is gone, whose transfer failed, or that needs more than 1 GiB', () => {
  expect(sending().keepEntries(9_000, 10, matching())).toBe(10)
  expect(sending(2 ** 20).keepEntries(9_000, 10, matching(0))).toBe(10)
  const kept = sending()
  kept.failed(2)
  expect(kept.keepEntries(9_000, 10, matching(0))).toBe(10)
})
