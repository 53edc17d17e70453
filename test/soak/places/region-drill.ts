// What a sharded store does across regions: its leaders follow the writers, far readers stay at home, and a region is lost.
import type { Althing } from 'althing'
import type { ShardAdmin } from '../../../src/core/contracts/shards.ts'
import { median } from '../memory.ts'
import { startLoops } from './loops.ts'
import type { Region, Regions } from './regions.ts'
import { WrittenKeys } from './written-keys.ts'

export interface RegionReport {
  /** Medians, of a writer in `eu`. */
  readonly writes: {
    readonly ledFromAsiaMs: number
    readonly ledFromEuMs: number
    readonly leadersCameAfterMs: number
  }
  /** Of a reader in `asia`, while `eu` leads. */
  readonly reads: Readonly<
    Record<'linearizable' | 'eventual' | 'bounded' | 'boundedWhileCutOff', ReadFigures>
  >
  /** Of `eu`, with all leaders. */
  readonly loss: {
    readonly writesResumedAfterMs: number
    readonly acknowledged: number
    readonly failures: Readonly<Record<string, number>>
  }
  readonly problems: readonly string[]
}

export interface ReadFigures {
  readonly answered: number
  readonly refused: number
  readonly medianMs: number
  /** Reads that took as long as a trip to another region. */
  readonly distant: number
  /** The longest time before a read's start at which a write was acknowledged that the read missed. */
  readonly stalenessMsMax: number
}

type ReadOptions = Parameters<Althing['store']['get']>[1]

const name = 'distant'
export const maxStalenessMs = 1_000
const distantMs = 250
const patienceMs = 120_000

/** `measureMs`: for how long each figure is measured. */
export async function regionDrill(regions: Regions, measureMs: number): Promise<RegionReport> {
  const own = await regions.open('uk')
  const admin = (await own.raw.openShards?.()) as ShardAdmin
  await admin.create({ name, count: 3, leaderRegion: 'asia' })
  const client = (region: Region): Promise<Althing> => regions.open(region, `?shards=${name}`)
  const clients = { eu: await client('eu'), uk: await client('uk'), asia: await client('asia') }
  try {
    return await new RegionDrill(regions, admin, clients, measureMs).run()
  } finally {
    await admin.close()
    await Promise.all([own, ...Object.values(clients)].map((each) => each.close()))
  }
}

class RegionDrill {
  readonly #regions: Regions
  readonly #admin: ShardAdmin
  readonly #clients: Readonly<Record<Region, Althing>>
  readonly #measureMs: number
  readonly #keys = new WrittenKeys()

  constructor(
    regions: Regions,
    admin: ShardAdmin,
    clients: Readonly<Record<Region, Althing>>,
    measureMs: number,
  ) {
    this.#regions = regions
    this.#admin = admin
    this.#clients = clients
    this.#measureMs = measureMs
  }

  async run(): Promise<RegionReport> {
    const writes = await this.#writes()
    const reads = await this.#reads()
    const loss = await this.#loss()
    const problems = await this.#keys.problems(this.#clients.asia)
    for (const [kind, { stalenessMsMax }] of Object.entries(reads)) {
      const allowedMs =
        kind === 'linearizable' ? 0 : kind === 'eventual' ? Number.POSITIVE_INFINITY : maxStalenessMs
      if (stalenessMsMax > allowedMs) problems.push(`a read (${kind}) was ${stalenessMsMax} ms stale`)
    }
    return { writes, reads, loss, problems }
  }

  async #writes(): Promise<RegionReport['writes']> {
    const { nowMs, pause } = this.#regions
    let latenciesMs: number[] = []
    const measure = async (): Promise<number> => {
      latenciesMs = []
      await pause(this.#measureMs)
      return rounded(median(latenciesMs))
    }
    await this.#ledFrom('asia')
    const stop = startLoops(8, async () => {
      const startMs = nowMs()
      if ((await this.#keys.put(this.#clients.eu)) !== undefined) latenciesMs.push(nowMs() - startMs)
      await pause(100)
    })
    // The first calls connect, and open a session at each shard.
    await this.#until('writes are under way', async () => this.#keys.acknowledged >= 24)
    const ledFromAsiaMs = await measure()
    const askedMs = nowMs()
    await this.#admin.configure(name, { leaderRegion: 'writers' })
    await this.#ledFrom('eu')
    const leadersCameAfterMs = Math.round(nowMs() - askedMs)
    const ledFromEuMs = await measure()
    await stop()
    return { ledFromAsiaMs, ledFromEuMs, leadersCameAfterMs }
  }

  async #reads(): Promise<RegionReport['reads']> {
    const { nowMs, pause, cutOff } = this.#regions
    /** When each value of the counter was acknowledged. */
    const acknowledgedMs: number[] = []
    const count = async (): Promise<void> => {
      await this.#clients.eu.store.put('counter', acknowledgedMs.length)
      acknowledgedMs.push(nowMs())
      await pause(30)
    }
    await count()
    const stop = startLoops(1, count)
    const withinBound = { consistency: 'eventual', maxStalenessMs } as const
    const linearizable = await this.#read({}, acknowledgedMs)
    const eventual = await this.#read({ consistency: 'eventual' }, acknowledgedMs)
    const bounded = await this.#read(withinBound, acknowledgedMs)
    const heal = await cutOff('asia')
    const boundedWhileCutOff = await this.#read(withinBound, acknowledgedMs)
    await heal()
    await stop()
    return { linearizable, eventual, bounded, boundedWhileCutOff }
  }

  async #read(options: ReadOptions, acknowledgedMs: readonly number[]): Promise<ReadFigures> {
    const { nowMs, pause } = this.#regions
    const latenciesMs: number[] = []
    let refused = 0
    let stalenessMs = 0
    for (const endMs = nowMs() + this.#measureMs; nowMs() < endMs; await pause(20)) {
      const startMs = nowMs()
      try {
        const seen = Number((await this.#clients.asia.store.get('counter', options))?.value ?? -1)
        latenciesMs.push(nowMs() - startMs)
        stalenessMs = Math.max(stalenessMs, startMs - (acknowledgedMs[seen + 1] ?? startMs))
      } catch {
        refused++
      }
    }
    const distant = latenciesMs.filter((ms) => ms >= distantMs).length
    return {
      answered: latenciesMs.length,
      refused,
      medianMs: rounded(median(latenciesMs)),
      distant,
      stalenessMsMax: Math.ceil(stalenessMs),
    }
  }

  /** Writes have resumed when the slowest one from `uk` has ended. */
  async #loss(): Promise<RegionReport['loss']> {
    const { nowMs, pause, lose } = this.#regions
    await this.#ledFrom('eu')
    let slowestEndMs = 0
    let slowestMs = 0
    const write = (region: Region) => async (): Promise<void> => {
      const startMs = nowMs()
      await this.#keys.put(this.#clients[region])
      if (region === 'uk' && nowMs() - startMs > slowestMs)
        [slowestMs, slowestEndMs] = [nowMs() - startMs, nowMs()]
      await pause(50)
    }
    const stops = [startLoops(8, write('eu')), startLoops(4, write('uk'))]
    await pause(this.#measureMs / 2)
    const lostMs = nowMs()
    await lose('eu')
    const before = this.#keys.acknowledged
    await this.#until('writes resume', async () => this.#keys.acknowledged > before + 60)
    await Promise.all(stops.map((stop) => stop()))
    const { acknowledged, failures } = this.#keys
    return { writesResumedAfterMs: Math.round(slowestEndMs - lostMs), acknowledged, failures }
  }

  #ledFrom(wanted: Region): Promise<void> {
    return this.#until(`${wanted} leads`, async () =>
      (await this.#admin.describe(name)).shards.every(({ copies }) =>
        copies.some(({ region, report }) => region === wanted && report?.role === 'leader'),
      ),
    )
  }

  async #until(what: string, isTrue: () => Promise<boolean>): Promise<void> {
    const { nowMs, pause } = this.#regions
    for (const endMs = nowMs() + patienceMs; !(await isTrue()); await pause(250))
      if (nowMs() > endMs) throw new Error(`not within ${patienceMs} ms: ${what}`)
  }
}

function rounded(ms = Number.NaN): number {
  return Math.round(ms * 10) / 10
}
