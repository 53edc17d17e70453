import type { CounterLoad, CounterSide } from './counters.ts'

const counters = 1_000

export type Loads = Readonly<Record<string, Omit<CounterLoad, 'ms'>>>

export const counterLoads: Loads = {
  'writes to 1,000 actors': { method: 'add', counters, callers: 64 },
  'writes to one actor': { method: 'add', counters: 1, callers: 64 },
  'writes from one caller': { method: 'add', counters, callers: 1 },
  'reads of 1,000 actors': { method: 'get', counters, callers: 64 },
}

export const writeLoads: Loads = {
  'writes from one caller': { method: 'add', counters, callers: 1 },
  'writes from 64 callers': { method: 'add', counters, callers: 64 },
}

export const appendLoads: Loads = {
  'appends to 1,000 actors': { method: 'append', counters, callers: 64 },
  'appends to one actor': { method: 'append', counters: 1, callers: 64 },
}

export interface CounterRates {
  readonly title: string
  /** Calls per second in each round, by side. */
  readonly rates: ReadonlyMap<string, readonly number[]>
}

/** The sides take turns, after one round to warm up. Throws if the counters of a side differ from its calls. */
export async function measureCounters(
  running: ReadonlyMap<string, CounterSide>,
  loads: Loads,
  { seconds, rounds }: { readonly seconds: number; readonly rounds: number },
): Promise<CounterRates[]> {
  const figures: CounterRates[] = []
  const added = new Map<string, number>()
  const check = loads === appendLoads ? 'length' : 'get'
  // Every counter exists and is awake before it is measured.
  for (const side of running.values()) await side.sum(counters, check)
  for (const [title, load] of Object.entries(loads)) {
    const rates = new Map([...running.keys()].map((name) => [name, [] as number[]]))
    for (let round = 0; round <= rounds; round++)
      for (const [name, side] of round % 2 === 0 ? running : [...running].toReversed()) {
        const { calls, ms } = await side.run({ ...load, ms: 1_000 * seconds })
        if (load.method !== 'get') added.set(name, (added.get(name) ?? 0) + calls)
        if (round > 0) rates.get(name)?.push((1_000 * calls) / ms)
      }
    figures.push({ title, rates })
  }
  for (const [name, side] of running) {
    const sum = await side.sum(counters, check)
    if (sum !== added.get(name)) throw new Error(`${name} counted ${sum} of ${added.get(name)} calls`)
  }
  return figures
}
