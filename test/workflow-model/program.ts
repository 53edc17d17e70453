// Random workflow programs. Times come from a few values, so that ties are common.
import type { Random } from '../../src/core/contracts/world.ts'

export interface StepNode {
  readonly type: 'step'
  readonly name: string
  readonly ms: number
  /** `flaky` and `fails` take effect and then throw. `refuses` has no effect. */
  readonly outcome: 'ok' | 'flaky' | 'fails' | 'refuses'
  readonly obeysSignal: boolean
  readonly timeout: number | undefined
  /** The first release that has its compensation. */
  readonly undoFrom: number
  /** Such a step sets no `attempts`. A bug lasts until the last release. */
  readonly trouble?: 'outage' | 'bug' | 'undo-bug' | undefined
}

export interface ChildNode {
  readonly type: 'child'
  readonly name: string
  readonly flow: Flow
  readonly undoFrom: number
}

export type Leaf =
  StepNode | ChildNode | { readonly type: 'sleep' | 'wait'; readonly name: string; readonly ms: number }

export type Node =
  | Leaf
  | { readonly type: 'race'; readonly members: readonly Leaf[] }
  | { readonly type: 'all'; readonly branches: readonly (readonly Node[])[] }
  | { readonly type: 'catch' | 'finally'; readonly body: readonly Node[]; readonly handler: readonly Node[] }
  | { readonly type: 'patch'; readonly step: StepNode }
  | { readonly type: 'throw' }
  | { readonly type: 'misuse' }
  | { readonly type: 'bug' }

export interface Flow {
  readonly body: readonly Node[]
  readonly timeout: number | undefined
  readonly resultChars: number
  /** It ends with a point of no return and a sleep. */
  readonly isFinal: boolean
}

export interface Program extends Flow {
  readonly events: readonly { readonly atMs: number; readonly type: (typeof eventTypes)[number] }[]
  /** The worker dies just before or after these commits. */
  readonly crashes: readonly number[]
  readonly compensateLosers: boolean
  readonly abortOnCancel: boolean
  /** The store fails just before or after this commit, and `maxOutage` is set. */
  readonly outageAt: number | undefined
}

/** Options of the root's start. `at` is that many milliseconds ahead. */
export interface Start {
  readonly delay?: number
  readonly at?: number
  readonly priority?: number
  readonly tags?: readonly string[]
}

/** Release 0 is a mistake that has lost all compensations. Release 2 adds some, adds patches, and fixes misuses and bugs. */
export const lastRelease = 2
/** Longer than Althing waits for a step that has timed out. */
export const stubbornMs = 10_500

const eventTypes = ['signal', 'signalWithStart', 'cancel', 'crash', 'drain', 'deploy', 'badDeploy'] as const

export class ProgramGenerator {
  readonly #random: Random
  #names = 0

  constructor(random: Random) {
    this.#random = random
  }

  program(): Program {
    return {
      ...this.#flow(0),
      events: this.#some(0, 4, () => ({
        atMs: this.#pick([0, 5, 10, 10, 20, 20, 30, 40, 60, 250]),
        type: this.#pick(eventTypes),
      })),
      crashes: this.#some(0, 2, () => this.#pick([1, 2, 3, 4, 5, 6, 7, 8, 10, 12, 15])),
      compensateLosers: this.#names % 3 === 0,
      abortOnCancel: this.#names % 4 === 1,
      outageAt: this.#names % 5 < 2 ? 1 + (this.#names % 7) : undefined,
    }
  }

  start(): Start {
    const time = this.#pick([undefined, undefined, 'delay', 'at'] as const)
    return {
      ...(time && { [time]: this.#pick([0, 5, 10, 20, 40, 300, 2_500]) }),
      priority: this.#pick([undefined, undefined, -3, 2]),
      tags: this.#pick([undefined, ['a'], ['a', 'größe']]),
    }
  }

  #flow(depth: number): Flow {
    const body = this.#some(1, depth === 0 ? 3 : 2, () => this.#node(depth))
    if (this.#chance(0.04)) body.push(this.#step(), { type: 'misuse' })
    if (this.#chance(0.15)) body.push({ type: 'throw' })
    return {
      body,
      timeout: this.#chance(0.15) ? this.#pick([10, 20, 30, 50]) : undefined,
      resultChars: this.#chance(0.01) ? 70_000 : 1,
      isFinal: this.#chance(0.1) && body.every(({ type }) => type !== 'catch'),
    }
  }

  #node(depth: number): Node {
    if (depth >= 2 || this.#chance(0.45)) return this.#leaf(depth)
    const nodes = (): Node[] => this.#some(1, 2, () => this.#node(depth + 1))
    const type = this.#pick(['race', 'race', 'race', 'all', 'catch', 'catch', 'finally', 'patch'] as const)
    if (type === 'race') return { type, members: this.#some(2, 3, () => this.#leaf(depth)) }
    if (type === 'all') return { type, branches: [nodes(), nodes()] }
    if (type === 'patch') return { type, step: this.#step() }
    return { type, body: nodes(), handler: this.#some(0, 1, () => this.#leaf(2)) }
  }

  #leaf(depth: number): Leaf {
    const type = this.#pick(['step', 'step', 'step', 'step', 'sleep', 'wait', 'child'] as const)
    if (type === 'step' || (type === 'child' && depth >= 2)) return this.#step()
    const name = type + this.#names++
    if (type === 'child') return { type, name, flow: this.#flow(depth + 1), undoFrom: this.#undoFrom() }
    return { type, name, ms: this.#pick([-10, 0, 10, 10, 20, 20, 30, 50]) }
  }

  #step(): StepNode {
    const timeout = this.#chance(0.15) ? this.#pick([10, 20]) : undefined
    return {
      type: 'step',
      name: `step${this.#names++}`,
      ms: timeout !== undefined && this.#chance(0.1) ? stubbornMs : this.#pick([0, 0, 10, 10, 20, 30, 500]),
      outcome: this.#chance(0.75) ? 'ok' : this.#pick(['flaky', 'fails', 'refuses'] as const),
      obeysSignal: this.#chance(0.3),
      timeout,
      undoFrom: this.#undoFrom(),
    }
  }

  #undoFrom(): number {
    return this.#pick([1, 1, 1, 1, lastRelease, lastRelease + 1])
  }

  #some<T>(min: number, max: number, make: () => T): T[] {
    return Array.from({ length: min + Math.floor(this.#random.float() * (max - min + 1)) }, make)
  }

  #pick<T>(items: readonly T[]): T {
    return items[Math.floor(this.#random.float() * items.length)] as T
  }

  #chance(probability: number): boolean {
    return this.#random.float() < probability
  }
}
