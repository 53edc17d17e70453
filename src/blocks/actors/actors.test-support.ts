import { expect } from 'vitest'
import { textFromBytes } from '../../core/base/bytes.ts'
import type { Store } from '../../core/contracts/store.ts'
import { type App, type Bed, eventually } from '../../core/block/test-bed.test-support.ts'
import { ActorService } from './actor-service.ts'
import type { ActorContext, ActorHost, ActorHostOptions, ActorsOptions } from './actor-types.ts'

const state = { count: 0, notes: [] as readonly string[] }

export type Counter = ActorContext<typeof state>

interface Hooks
  extends Pick<
    ActorsOptions<typeof state, undefined, never>,
    'timeout' | 'readOnly' | 'targets' | 'copyValues' | 'attempts' | 'backoff'
  > {
  /** Runs inside the method `run`. */
  readonly run?: (self: Counter, input: string) => unknown
  readonly wake?: (self: { readonly id: string }) => undefined | Promise<undefined>
  readonly sleep?: (self: { readonly id: string }) => void
  readonly keepKeysFor?: string
  readonly partitions?: number
  readonly watched?: readonly 'count'[]
}

export function openCounters(app: App, { run, ...options }: Hooks = {}) {
  return new ActorService(app).open('counters', {
    state,
    partitions: 8,
    ...options,
    methods: {
      get: (self) => self.state.count,
      notes: (self) => self.state.notes,
      add(self, by: number) {
        self.set('count', self.state.count + by)
        return self.state.count
      },
      note: (self, note: string) => self.set('notes', [...self.state.notes, note]),
      pass(self, { to, notes }: { to: string; notes: readonly string[] }) {
        for (const note of notes) self.tell(to, 'note', note)
      },
      run: (self, input: string) => run?.(self, input),
    },
  })
}

export type Counters = ReturnType<typeof openCounters>

/** Hosts counters. `inside` runs any function as a method of one of them. */
export async function hostScripted(app: App, hooks: Hooks = {}) {
  const scripts: ((self: Counter) => unknown)[] = []
  const counters = openCounters(app, { ...hooks, run: (self, index) => scripts[Number(index)]?.(self) })
  const script = (run: (self: Counter) => unknown): string => String(scripts.push(run) - 1)
  const inside = <Result>(id: string, run: (self: Counter) => Result) =>
    counters.call(id, 'run', script(run)) as Promise<Awaited<Result>>
  return { counters, script, inside, host: await counters.host() }
}

/** A process of its own that hosts the counters. */
export function spawnHost(
  bed: Bed,
  name: string,
  options: { hooks?: Hooks; host?: ActorHostOptions; change?: (app: App) => App } = {},
): Promise<{ counters: Counters; host: ActorHost; app: App }> {
  return new Promise((resolve) => {
    bed.spawn(name, async (given) => {
      const app = options.change?.(given) ?? given
      const counters = openCounters(app, options.hooks)
      resolve({ counters, app, host: await counters.host({ ttl: '2s', ...options.host }) })
    })
  })
}

export function untilShared(
  { world }: App,
  hosts: readonly ActorHost[],
  shares: readonly number[],
): Promise<void> {
  return eventually(world, () => expect(hosts.map(({ partitions }) => partitions)).toEqual(shares))
}

export async function storedCount(store: Store, id: string): Promise<number | undefined> {
  const [kv] = (await store.range({ key: `/actors/counters/count/${id}` })).kvs
  return kv && Number(textFromBytes(kv.value))
}

export function idsOf(count: number): string[] {
  return Array.from({ length: count }, (_, index) => `actor-${index}`)
}
