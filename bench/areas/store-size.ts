import { mkdirSync } from 'node:fs'
import path from 'node:path'
import { endingWith } from '../../src/core/base/ending-with.ts'
import { etcdUnavailable } from '../../test/engines/servers/etcd-servers.ts'
import { temporaryFolder } from '../../test/engines/servers/server-process.ts'
import type { BenchOptions, StoreSizeWork } from '../options.ts'
import { type AreaResult, formatNumber, formatTable } from '../report.ts'
import { SingleServer } from '../scale/single-server.ts'
import { rounded } from '../statistics.ts'
import { besideRelease, release } from '../store-size/beside-release.ts'
import { largeOverSmall } from '../store-size/in-turns.ts'
import { addMembers } from '../store-size/new-members.ts'
import { figureNames, measureSize, type SizeFigures } from '../store-size/one-size.ts'
import { clients } from '../store-size/random-keys.ts'
import { roundedFigures } from './ours-only.ts'
import { valueBytes } from './rates.ts'

type Print = (text: string) => void
type Goal = readonly [name: string, found: number, kind: 'at least' | 'at most', bound: number]

interface Column {
  readonly name: string
  readonly seconds: number
  readonly figures: SizeFigures
}

/** One node and one etcd at each size, a small store beside the last release, and new members. */
export async function benchStoreSize(options: BenchOptions, print: Print): Promise<AreaResult> {
  const { parts, keys, dataFolder } = options.storeSize as StoreSizeWork
  const scratch = temporaryFolder('store-size')
  try {
    const has = (part: (typeof parts)[number]): boolean => parts.includes(part) && options.only !== 'peer'
    const hasEtcd = parts.includes('sizes') && options.only !== 'ours' && etcdUnavailable() === undefined
    const ours = has('sizes') ? await measureSide('ours', scratch.path, options, print) : []
    const goals = [
      ...sizeGoals(ours.map(({ figures }) => figures)),
      ...(has('turns') && keys.length > 1 ? await turnGoals(dataFolder ?? scratch.path, keys) : []),
      ...(has('release') ? await releaseGoals(scratch.path, keys[0] as number, print) : []),
      ...(has('member') ? await memberGoals(scratch.path, keys[keys.length >> 1] as number, print) : []),
    ]
    const etcd = hasEtcd ? await measureSide('etcd', scratch.path, options, print) : []
    const [rate = null, peer = null] = [ours, etcd].map((side) => side.at(-1)?.figures.rate)
    const ratio = rate === null || peer === null ? null : rounded(rate / peer)
    if (ratio !== null) goals.push(["largest store: rate over etcd's", ratio, 'at least', 1])
    print(formatTable(['', 'found', 'goal', 'met'], goals.map(goalRow)))
    print('200 kills: ALTHING_TEST_LEVEL=long npm run test:processes -- state-on-disk')
    const sides = { ours: 'one node', peer: peer === null ? 'not measured' : 'one etcd' }
    const setup = { ...sides, clients, valueBytes, columns: [...ours, ...etcd], goals }
    return { area: 'store-size', ours: rate, peer, ratio, unit: 'op/s', setup }
  } finally {
    scratch.remove()
  }
}

async function measureSide(
  side: 'ours' | 'etcd',
  scratch: string,
  options: BenchOptions,
  print: Print,
): Promise<Column[]> {
  const { keys: sizes, minutes, dataFolder } = options.storeSize as StoreSizeWork
  const both = Array.from({ length: options.rounds }, () => ['SIGTERM', 'SIGKILL'] as const).flat()
  // etcd reads all of its keys at a start.
  const restarts = side === 'ours' ? both : (['SIGKILL'] as const)
  const columns: Column[] = []
  for (const keys of sizes) {
    const folder = path.resolve(dataFolder ?? scratch, `${side}-${keys}`)
    mkdirSync(folder, { recursive: true })
    const seconds =
      side === 'ours' && keys === sizes.at(-1) && minutes !== undefined ? 60 * minutes : options.seconds
    const server = await SingleServer[side](path.join(folder, 'data'))
    const figures = await endingWith(measureSize(server, { folder, keys, seconds, restarts }), () =>
      server.stop('SIGKILL'),
    )
    const name = `${server.name}, ${formatNumber(keys)} keys`
    columns.push({ name, seconds, figures: roundedFigures(figures) as SizeFigures })
    print(`${name}: ${formatNumber(figures.rate)} puts/s for ${seconds} s`)
  }
  const rows = Object.entries(figureNames).map(([figure, name]) => [
    name,
    ...columns.map(({ figures }) => formatNumber(figures[figure as keyof SizeFigures]).replace('NaN', '-')),
  ])
  print(formatTable(['', ...columns.map(({ name }) => name)], rows))
  return columns
}

function sizeGoals(all: readonly SizeFigures[]): Goal[] {
  const [small, large] = [all[0], all.at(-1)]
  if (small === undefined || large === undefined) return []
  const memory: Goal = [
    figureNames.anonymous,
    Math.max(...all.map(({ anonymous }) => anonymous)),
    'at most',
    512,
  ]
  if (small === large) return [memory]
  return [
    memory,
    ['largest over smallest: rate', large.rate / small.rate, 'at least', 0.7],
    ['largest over smallest: p99', large.p99 / small.p99, 'at most', 2],
    ['largest over smallest: start', large.SIGTERM / small.SIGTERM, 'at most', 2],
    ['largest over smallest: start after SIGKILL', large.SIGKILL / small.SIGKILL, 'at most', 2],
  ]
}

async function turnGoals(folder: string, keys: readonly number[]): Promise<Goal[]> {
  const { rate, p99 } = await largeOverSmall(folder, [Math.min(...keys), Math.max(...keys)])
  return [
    ['largest over smallest, in turns: rate', rate, 'at least', 0.7],
    ['largest over smallest, in turns: p99', p99, 'at most', 2],
  ]
}

async function releaseGoals(folder: string, keys: number, print: Print): Promise<Goal[]> {
  const rates = [...(await besideRelease(folder, keys))]
  print(
    formatTable(
      [`${formatNumber(keys)} keys, a second`, 'now', release],
      rates.map(([name, both]) => [name, ...both.map(formatNumber)]),
    ),
  )
  return rates.map(([name, [ours, theirs]]) => [`over ${release}: ${name}`, ours / theirs, 'at least', 0.9])
}

async function memberGoals(folder: string, keys: number, print: Print): Promise<Goal[]> {
  const { seconds, putsPerSecond, elections } = await addMembers(folder, keys)
  print(
    `${formatNumber(keys)} keys: new members voted after ${seconds.map(formatNumber).join(' and ')} s, beside ${formatNumber(putsPerSecond)} puts/s`,
  )
  return [['elections while members caught up', elections, 'at most', 0]]
}

function goalRow([name, found, kind, bound]: Goal): string[] {
  const isMet = kind === 'at least' ? found >= bound : found <= bound
  return [name, formatNumber(found), `${kind} ${bound}`, isMet ? 'yes' : 'NO']
}
