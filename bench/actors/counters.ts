/** What callers do to counters, each of which is an actor with a note of 100 bytes. */
export interface CounterLoad {
  readonly method: 'add' | 'get' | 'append' | 'length'
  readonly counters: number
  readonly callers: number
  readonly ms: number
}

export interface Counted {
  readonly calls: number
  readonly ms: number
}

/** One way of keeping counters, with every change on disk before its answer. */
export interface CounterSide {
  readonly description: string
  run(load: CounterLoad): Promise<Counted>
  /** Of the first so many counters. */
  sum(counters: number, method?: 'get' | 'length'): Promise<number>
  stop(): Promise<void>
}

export type CallCounter = (id: string, method: CounterLoad['method']) => Promise<number>

export const note = 'x'.repeat(100)
export const message = { role: 'user', text: 'x'.repeat(500) }

/** Each caller waits for its answer. */
export async function keepCalling(call: CallCounter, load: CounterLoad): Promise<Counted> {
  const startMs = performance.now()
  let [calls, next] = [0, 0]
  await Promise.all(
    Array.from({ length: load.callers }, async () => {
      for (; performance.now() - startMs < load.ms; calls++) {
        next = (next + 7_919) % load.counters
        await call(`c${next}`, load.method)
      }
    }),
  )
  return { calls, ms: performance.now() - startMs }
}

/** Calls each counter once, and adds the answers. */
export async function callEach(
  call: CallCounter,
  method: CounterLoad['method'],
  counters: number,
): Promise<number> {
  let [sum, next] = [0, 0]
  await Promise.all(
    Array.from({ length: 64 }, async () => {
      while (next < counters) {
        const count = await call(`c${next++}`, method)
        sum += count
      }
    }),
  )
  return sum
}

export function sideOf(description: string, call: CallCounter, stop: () => Promise<void>): CounterSide {
  return {
    description,
    run: (load) => keepCalling(call, load),
    sum: (counters, method = 'get') => callEach(call, method, counters),
    stop,
  }
}
