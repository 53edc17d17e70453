import type { SeededRandom } from '../../src/testing/world/seeded-random.ts'

/** What one call, tell or timer does. */
export interface Work {
  readonly name: string
  readonly via: 'call' | 'tell' | 'timer'
  readonly actor: string
  readonly waitMs: number
  /** `answer` returns without writing, and `hang` exceeds the timeout. */
  readonly ending: 'commit' | 'answer' | 'throw' | 'throwOnce' | 'hang'
  /** How many items it appends. Some need more than one transaction. */
  readonly items: number
  /** Its commit starts these. */
  readonly children: readonly Work[]
}

export type Action =
  /** A keyed call is retried once if it throws. */
  | { readonly type: 'start'; readonly work: Work; readonly isKeyed: boolean }
  | { readonly type: 'cancel' | 'destroy'; readonly actor: string }
  /** Each actor calls the next and awaits it. */
  | { readonly type: 'ask'; readonly path: readonly string[] }
  /** The host dies after so many more transactions, or after a second. */
  | { readonly type: 'kill'; readonly afterTxns: number }
  | { readonly type: 'drop' | 'join' | 'deploy' | 'move' }

export interface Program {
  readonly partitions: number
  readonly timeoutMs: number | undefined
  readonly attempts: number
  /** An operator replays or drops all dead letters at these times. */
  readonly repairs: readonly { readonly type: 'replay' | 'drop'; readonly atMs: number }[]
  /** The store is away from this time on, for as long as `maxOutage` allows. */
  readonly outageAtMs: number | undefined
  /** Then a death is proved at once. Otherwise a call may have to outwait a lease, so `maxOutage` is off. */
  readonly hostsShareMachine: boolean
  readonly steps: readonly (Action & { readonly atMs: number })[]
}

export const outageMs = 12_000
export const actorIds = ['a', 'b', 'c']

export class ProgramGenerator {
  readonly #random: SeededRandom
  readonly #timeoutMs: number | undefined
  #count = 0

  constructor(random: SeededRandom) {
    this.#random = random
    this.#timeoutMs = random.pick([undefined, 1_000, 600_000])
  }

  program(): Program {
    const random = this.#random
    const actions = [
      ...this.#some(2, 4, () => this.#start()),
      ...this.#some(0, 2, () => this.#stop()),
      ...this.#some(0, 2, () => this.#fault()),
    ]
    if (random.chance(0.04)) actions.push({ type: 'move' })
    if (this.#timeoutMs === 600_000 && random.chance(0.1))
      actions.push({ type: 'ask', path: this.#some(2, 3, () => random.pick(actorIds)) })
    // Steps cluster around the starts and ends of methods, where the races are.
    const steps = actions.map((action) => ({
      ...action,
      atMs: random.pick(action.type === 'start' ? [0, 0, 30] : [0, 30, 100, 600]) + random.integer(0, 12),
    }))
    const isCalm =
      this.#timeoutMs === 600_000 && steps.every(({ type }) => type === 'start' || type === 'drop')
    return {
      partitions: random.pick([1, 2]),
      timeoutMs: this.#timeoutMs,
      attempts: random.pick([1, 2]),
      steps: steps.sort((a, b) => a.atMs - b.atMs),
      outageAtMs: isCalm ? random.pick([5, 20, 40, 300, 605]) : undefined,
      repairs: this.#some(0, 2, () => ({
        type: random.pick(['replay', 'drop'] as const),
        atMs: random.integer(50, 1_500),
      })),
      hostsShareMachine: random.chance(0.5),
    }
  }

  #start(): Action {
    const work = this.#work(this.#random.pick(['call', 'call', 'tell']), this.#actor(), 2)
    return { type: 'start', work, isKeyed: this.#random.chance(0.3) }
  }

  #stop(): Action {
    return { type: this.#random.chance(0.75) ? 'cancel' : 'destroy', actor: this.#actor() }
  }

  #fault(): Action {
    const type = this.#random.pick(['drop', 'drop', 'drop', 'join', 'deploy', 'kill'] as const)
    return type === 'kill' ? { type, afterTxns: this.#random.integer(0, 4) } : { type }
  }

  #work(via: Work['via'], actor: string, maxChildren: number): Work {
    const random = this.#random
    const endings: Work['ending'][] = ['commit', 'commit', 'commit', 'throw', 'throwOnce']
    if (via === 'call') endings.push('answer')
    if (this.#timeoutMs === 1_000) endings.push('hang')
    const child = (): Work =>
      random.chance(0.3) ? this.#work('timer', actor, 0) : this.#work('tell', this.#actor(), 0)
    return {
      name: `w${++this.#count}`,
      via,
      actor,
      waitMs: random.pick([0, 30, 600]),
      ending: random.pick(endings),
      items: random.chance(0.02) ? 130 : 1,
      children: random.chance(0.5) ? this.#some(0, maxChildren, child) : [],
    }
  }

  #actor(): string {
    return this.#random.pick(['a', 'a', ...actorIds])
  }

  #some<T>(min: number, max: number, draw: () => T): T[] {
    return Array.from({ length: this.#random.integer(min, max) }, draw)
  }
}
