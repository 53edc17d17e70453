import { z } from 'zod'
import { formatTable } from '../../../../core/base/format-table.ts'
import { type Describes, operationsOn } from '../../../../core/block/operation.ts'
import type { FigureTotal } from '../../figures/figure-totals.ts'
import { asker } from '../asker.ts'

export const about = 'tell what programs count, such as orders a minute'
export const tag = 'figures'

const { read } = operationsOn(({ ask }) => asker(ask))

const figure = z
  .object({
    name: z.string(),
    service: z.string().describe('the program that counts it'),
    labels: z.record(z.string(), z.string()),
    lastMinute: z.number().describe('how much was counted in the last minute'),
    total: z.number().describe('since the nodes began'),
  })
  .meta({ id: 'CountedFigure' }) satisfies Describes<FigureTotal>

export const operations = {
  list: read({
    summary: 'tell what programs count with `count`, and how much in the last minute',
    input: {},
    answer: z.array(figure),
    access: 'overview',
    run: async (ask) => (await ask('telemetry.figures.list', {})) as unknown as readonly FigureTotal[],
    show: formatFigures,
  }),
}

function formatFigures(figures: readonly FigureTotal[]): string {
  if (figures.length === 0) return 'nothing was counted yet\n'
  const rows = figures.map(({ name, service, labels, lastMinute, total }) => [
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
