import { expect, test } from 'vitest'
import type { ReplicaComparison } from '../../../cluster/replicas/compare-replicas.ts'
import { formatComparison } from './format-comparison.ts'

test('a copy that differs is to be replaced only where members can change', () => {
  const replicas = [{ node: 3, verdict: 'differs' }]
  const comparison = { group: 1, name: 'default', index: 7, replicas } as unknown as ReplicaComparison
  expect(formatComparison(comparison, 'raft')).toContain('althing member replace 3')
  expect(formatComparison(comparison, 'pbft')).toContain('stop it, then restore a backup')
})
