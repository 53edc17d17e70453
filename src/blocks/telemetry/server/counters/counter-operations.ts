import { z } from 'zod'
import { formatTable } from '../../../../core/base/format-table.ts'
import { type Describes, operationsOn } from '../../../../core/block/operation.ts'
import type { CounterTotal } from '../../counters/counter-totals.ts'
import { asker } from '../asker.ts'
import { namedObject } from '../../../../core/block/operation-fields.ts'

export const about = 'show application counters, such as orders per minute'
export const tag = 'figures'

const { read } = operationsOn(({ ask }) => asker(ask))

const counter = namedObject('CountedFigure', {
  name: z.string(),
  service: z.string().describe('the application that reports the counter'),
  labels: z.record(z.string(), z.string()),
  lastMinute: z.number().describe('increase of the counter in the last minute'),
  total: z.number().describe('total since the nodes started'),
}) satisfies Describes<CounterTotal>

export const operations = {
  list: read({
    summary: 'list the counters that applications record with `count`, and their increase in the last minute',
    input: {},
    answer: z.array(counter),
    access: 'overview',
    run: async (ask) => (await ask('telemetry.figures.list', {})) as unknown as readonly CounterTotal[],
    show: formatCounters,
  }),
}

function formatCounters(counters: readonly CounterTotal[]): string {
  if (counters.length === 0) return 'nothing was counted yet\n'
  const rows = counters.map(({ name, service, labels, lastMinute, total }) => [
    name,
    service,
    Object.entries(labels)
      .map(([label, value]) => `${label}=${JSON.stringify(value)}`)
      .join(' '),
    String(Number(lastMinute.toFixed(2))),
    String(Number(total.toFixed(2))),
  ])
  return formatTable([['FIGURE', 'SERVICE', 'LABELS', 'LAST MINUTE', 'TOTAL'], ...rows])
}
