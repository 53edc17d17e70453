import { expect, test } from 'vitest'
import type { BlockNodeStatus, BlocksStatus, ConsensusStatus } from '../../api/types.ts'
import { snapshot } from '../../live/live-state.ts'
import { clusterOf, member, snapshotOf } from '../../live/snapshots.test-support.ts'
import { wordsOf } from './trouble-words.ts'
import { troublesOf } from './troubles.ts'

const up: BlockNodeStatus = { id: 1, address: '', state: 'up', pieces: 1, usedBytes: 85, freeBytes: 15 }
const silent: BlockNodeStatus = { ...up, state: 'silent', silentForMs: 9, freeBytes: undefined }
const dead: BlockNodeStatus = { ...silent, state: 'dead' }

test.each<[Partial<BlocksStatus>, string]>([
  [{ nodes: [up], pending: 3 }, ''],
  [{ nodes: [{ ...up, freeBytes: 14 }] }, 'filling'],
  [{ nodes: [silent], degraded: 1, pending: 1 }, 'waiting silent'],
  [{ nodes: [dead], degraded: 1, pending: 1, repairProblem: 'no' }, 'repairing failing dead'],
  [{ nodes: [dead], degraded: 1 }, 'noRoom dead'],
  [{ nodes: [dead], unreadable: 1 }, 'away dead'],
  [{ nodes: [{ ...dead, pieces: 0 }], unreadable: 1 }, 'lost dead'],
])('the cause of a trouble is told: case %#', (status, told) => {
  const troubles = troublesOf({ unreadable: 0, degraded: 0, pending: 0, ...status } as BlocksStatus)
  expect(troubles.map((each) => ('why' in each ? each.why : each.kind)).join(' ')).toBe(told)
})

test.each([
  [true, /replace it: npx althing member replace 1$/],
  [false, /restore a backup as a new cluster\. $/],
])('a dead node is to be replaced only where members can change: %s', (reconfiguration, advice) => {
  const consensus = { capabilities: { reconfiguration } } as ConsensusStatus
  snapshot.value = snapshotOf(clusterOf([member(2, { consensus })]))
  const status = { unreadable: 0, settings: { deadAfterMs: 5 } } as BlocksStatus
  const [, toDo, command = ''] = wordsOf({ kind: 'dead', node: dead }, status)
  expect(`${toDo} ${command}`).toMatch(advice)
})
