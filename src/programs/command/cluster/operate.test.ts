import { expect, test } from 'vitest'
import {
  type ScriptedNode,
  unavailable,
  withScriptedNodes,
} from '../../../cluster/client/scripted-node.test-support.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import { operate } from './operate.ts'

const url = 'althing://node1:7400,node1:7401'

test('an operator call waits out an election, but not for ever', () =>
  withScriptedNodes(1, async (world, nodes) => {
    const node = nodes[0] as ScriptedNode
    node.answer = () => (node.requests.length < 4 ? unavailable() : 'added')
    expect(await operate(world, url, 'member.add', null)).toBe('added')
    node.answer = unavailable
    await expect(operate(world, url, 'member.add', null)).rejects.toThrow('no leader is known')
  }))

test('an operator call is not repeated if it may have been done, or if no node listens', () =>
  withScriptedNodes(1, async (world, nodes) => {
    const node = nodes[0] as ScriptedNode
    const startMs = world.clock.monotonicMs()
    node.answer = () => new AlthingError('unavailable', 'leadership was lost', { outcome: 'unknown' })
    await expect(operate(world, url, 'member.add', null)).rejects.toThrow('leadership was lost')
    await expect(operate(world, 'althing://node1:7401', 'member.list', null)).rejects.toMatchObject({
      code: 'unavailable',
    })
    expect(node.requests).toHaveLength(1)
    expect(world.clock.monotonicMs() - startMs).toBeLessThan(1_000)
  }))
