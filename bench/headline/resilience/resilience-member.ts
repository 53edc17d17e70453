import { subscribe } from 'node:diagnostics_channel'
import { pause } from '../../../src/core/contracts/waiting.ts'
import { type Althing, open } from '../../../src/blocks/althing.ts'
import type { Policy } from '../../../src/blocks/resilience/policy.ts'
import { type BreakerEvent, breakersChannel } from '../../../src/blocks/resilience/resilience-service.ts'
import { createNodeWorld } from '../../../src/world/node-world.ts'
import { answerParent } from '../../scale/bench-process.ts'
import { type Kind, kinds, limitPerSecond, rules, type StateChange } from './resilience-judge.ts'

export interface MemberOptions {
  readonly store: string
  readonly dependency: string
  readonly everyMs: number
}

export interface MemberCalls {
  /** Calls the dependency from now on, once under each kind of breaker. */
  start(options: MemberOptions): Promise<void>
  /** From now on it is there for this process. */
  moveTo(dependency: string): Promise<void>
  /** How the breakers changed since the start, by the machine's steady clock. */
  changes(none: null): Promise<Readonly<Record<Kind, readonly StateChange[]>>>
  /** Stops calling; then asks for as many calls as it may make. Resolves to the moments of those that were allowed. */
  useLimits(options: { readonly forMs: number }): Promise<Readonly<Record<Kind, readonly number[]>>>
}

const world = createNodeWorld({ dataFolder: 'unused' })
const { clock } = world
const stopped = new AbortController()
const changes: Record<Kind, StateChange[]> = { separate: [], shared: [] }
let althing: Althing | undefined
let dependency = ''

subscribe(breakersChannel, (event) => {
  const { policy, state } = event as BreakerEvent
  changes[policy as Kind].push({ atMs: clock.monotonicMs(), state })
})

answerParent<MemberCalls>({
  start: async ({ store, dependency: url, everyMs }) => {
    dependency = url
    althing = await open(store)
    for (const kind of kinds) {
      const breaker = { ...rules.breaker, shared: kind === 'shared' }
      const policy = althing.resilience.policy(kind, { ...rules, breaker })
      void callOften(policy, everyMs)
    }
  },
  moveTo: async (url) => {
    dependency = url
  },
  changes: async () => changes,
  useLimits: async ({ forMs }) => {
    stopped.abort()
    const [separate, shared] = await Promise.all(kinds.map((kind) => take(kind, forMs)))
    return { separate: separate ?? [], shared: shared ?? [] }
  },
})

async function callOften(policy: Policy, everyMs: number): Promise<void> {
  while (!stopped.signal.aborted) {
    void policy.run(({ signal }) => call(`${dependency}/${policy.name}`, signal)).catch(() => {})
    await pause(world, everyMs * (0.5 + world.random.float()), stopped.signal)
  }
}

async function call(url: string, signal: AbortSignal): Promise<void> {
  const response = await fetch(url, { signal })
  await response.text()
  if (!response.ok) throw new Error(`status ${response.status}`)
}

async function take(kind: Kind, forMs: number): Promise<number[]> {
  const limit = (althing as Althing).resilience.limit('headline', {
    calls: limitPerSecond,
    shared: kind === 'shared',
  })
  const allowed: number[] = []
  const endMs = clock.monotonicMs() + forMs
  while (clock.monotonicMs() < endMs) {
    const { waitMs } = await limit.take()
    if (waitMs === 0) allowed.push(clock.monotonicMs())
    else await pause(world, 10)
  }
  return allowed
}
