import {
  machineCosts,
  measureScaling,
  type ScalingOptions,
  type ScalingResult,
} from '../../src/blocks/shards/sim/scaling.test-support.ts'
import { formatNumber, formatTable } from '../report.ts'
import { rounded } from '../statistics.ts'

type Shape = Omit<ScalingOptions, 'measuredMs'>

/** Each is compared with the first of as many copies. One shard on many machines is the control: it must gain nothing. */
const shapes: readonly Shape[] = [
  { machines: 1, shards: 1, copies: 1 },
  { machines: 10, shards: 10, copies: 1 },
  { machines: 100, shards: 100, copies: 1 },
  { machines: 100, shards: 1, copies: 1 },
  { machines: 3, shards: 3, copies: 3 },
  { machines: 100, shards: 100, copies: 3 },
]

/** Puts a second by number of machines, in virtual time. The same on every computer. */
export async function benchSimulatedMachines(
  print: (text: string) => void,
): Promise<Readonly<Record<string, unknown>>> {
  const rows: (Shape & ScalingResult & { readonly times: number })[] = []
  for (const shape of shapes) {
    const result = await measureScaling({ ...shape, measuredMs: shape.shards < 100 ? 2_000 : 400 })
    const first = rows.find(({ copies }) => copies === shape.copies) ?? result
    rows.push({ ...shape, ...result, times: rounded(result.evenPutsPerSecond / first.evenPutsPerSecond) })
  }
  print(
    formatTable(
      ['simulated machines', 'shards', 'copies', 'puts/s, all busy', 'puts/s, even keys', 'times the fewest'],
      rows.map(({ machines, shards, copies, putsPerSecond, evenPutsPerSecond, times }) => [
        ...[machines, shards, copies].map(String),
        ...[putsPerSecond, evenPutsPerSecond, times].map(formatNumber),
      ]),
    ),
  )
  return { machineCosts, rows }
}
