import type { Comparison } from '../headline.ts'

/** Compares traces with averages on the types of fault that averages ever identify. Reads rows such as `slow disk (14)`. */
export function averagesRemark({ rivals, rows }: Pick<Comparison, 'rivals' | 'rows'>): string {
  let [faults, byAverages, byTraces] = [0, 0, 0]
  for (const row of rows) {
    const trials = Number(/\((\d+)\)$/.exec(row.what)?.[1] ?? 0)
    const hits = (cell = ''): number => Math.round((trials * Number.parseFloat(cell)) / 100)
    const averages = hits(row.rivals[rivals.indexOf('averages')])
    if (trials === 0 || averages === 0) continue
    faults += trials
    byAverages += averages
    byTraces += hits(row.ours)
  }
  const verdict = byAverages >= byTraces ? 'do at least as well as' : 'do worse than'
  return `Plain averages ${verdict} tracing on the ${faults} faults that they can name: they identify ${byAverages}, and tracing ${byTraces}.`
}
