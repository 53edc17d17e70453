import { Registry } from 'prom-client'
import { expect, test } from 'vitest'
import { simulate, sleep } from '../../../core/block/test-bed.test-support.ts'
import { registerTable } from '../../../core/metrics/metric-table.ts'
import { TransactionService } from '../../transactions/transaction-service.ts'
import { plugin } from '../../workflows/server/workflow-metrics.ts'
import { AlertReadings } from './alert-readings.ts'
import { planRule } from './alert-rule.ts'
import { readyRules } from './ready-rules.ts'

test('the built-in rules find failing steps and failed runs', () =>
  simulate(async (app) => {
    const service = new TransactionService({ ...app, world: { ...app.world } })
    const start = async (name: string, status: number, attempts?: number) => {
      const charge = () => Promise.reject(Object.assign(new Error('no'), { status }))
      const flow = service.open(name, (workflow) => workflow.step('charge', charge), { attempts })
      await flow.start(null, { id: '1' })
      return flow
    }
    const findings = async (laterMs = 0): Promise<string[]> => {
      const [registry, source] = [new Registry(), await plugin.read({ ...app, timeoutMs: 5_000 })]
      registerTable(registry, plugin.table, () => source)
      const samples = (await registry.getMetricsAsJSON()).flatMap(({ name, values }) =>
        values.map(({ labels, value }) => ({ name, value, labels: labels as Record<string, string> })),
      )
      return readyRules.flatMap((rule) =>
        new AlertReadings(planRule(rule))
          .read(samples, app.world.clock.wallMs() + laterMs)
          .flatMap(({ state, labels }) =>
            state === 'bad' ? `${rule.name} ${labels['workflow'] ?? labels['name']}` : [],
          ),
      )
    }
    const [limited] = [await start('limited', 503, 1), await start('declined', 402), await start('down', 503)]
    await sleep(app.world, 2_000)
    const lasting = ['AlthingTransactionsFailing down', 'AlthingWorkflowsFailed limited']
    const recent = ['declined', 'limited'].map((name) => `AlthingWorkflowFailedRecently ${name}`)
    expect((await findings()).sort()).toEqual([...lasting, ...recent].sort())
    expect(await findings(2 * 86_400_000)).toEqual(lasting)
    await limited.cancel('1')
    expect(await findings()).toEqual([lasting[0], recent[0]])
  }))
