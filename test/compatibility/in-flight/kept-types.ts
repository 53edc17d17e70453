// Collections and bigints in each dialect, and an actor's result that is stored in parts.
import assert from 'node:assert/strict'
import type { Althing, WorkflowContext } from 'althing'
import { eventually } from '../../processes/support/eventually.ts'
import { century, type Scenario } from './scenario.ts'

const name = 'kept types'
const frozen = () => ({ map: new Map([[new Date(1), new Set([7n, 2n ** 64n, 'größe'])]]), count: -1n })
const value = () => ({ ...frozen(), vector: Float32Array.of(0.5), none: new Set() })
const large = 'é'.repeat(600_000)
const call = { timeout: '1m' } as const

const searching = (search: () => unknown) => async (workflow: WorkflowContext, input: unknown) => {
  const hits = await workflow.step('search', search)
  await workflow.waitFor('go on')
  return [input, hits]
}

async function hostRows({ actors }: Althing, answer: string) {
  const rows = actors.open(name, {
    state: { row: null as unknown },
    partitions: 1,
    keepKeysFor: century,
    methods: {
      fill(self) {
        self.set('row', frozen())
        return answer
      },
      read: (self) => self.state.row,
    },
  })
  return { rows, host: await rows.host() }
}

export const keptTypes: Scenario = {
  since: '0.6',
  async begin(althing) {
    await althing.store.put(name, value())
    await althing.queues.open(name).add(value())
    const flow = althing.workflows.open(name, searching(value))
    await flow.start(value(), { id: '1', keepFor: century })
    await eventually('it waits', async () => (await flow.status('1')).steps.length === 2)
    await flow.close()
    const { rows, host } = await hostRows(althing, large)
    await rows.call('a', 'fill', undefined, { ...call, key: 'once' })
    await host.close()
  },
  async resume(althing) {
    assert.deepEqual((await althing.store.get(name))?.value, value())
    assert.deepEqual((await althing.queues.open(name).receive())?.data, value())
    const flow = althing.workflows.open(
      name,
      searching(() => null),
    )
    await flow.signal('1', 'go on')
    assert.deepEqual(await flow.result('1'), [value(), value()])
    const { rows } = await hostRows(althing, 'it ran again')
    assert.deepEqual(await rows.call('a', 'read', undefined, call), frozen())
    assert.ok((await rows.call('a', 'fill', undefined, { ...call, key: 'once' })) === large)
  },
}
