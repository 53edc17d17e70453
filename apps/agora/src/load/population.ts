import { nameOf } from './names.ts'
import { SeededRandom } from './seeded-random.ts'

export const agentsMax = 10_000_000

/** Flattens the head of the power law: with 8, the top agent is followed by about an eighth of a million. */
const rankOffset = 8
const follows = { min: 3, mean: 15, max: 80 }

export interface PopulationOptions {
  readonly agents: number
  readonly seed: number
  /** The handles are this and a number. Default: names. */
  readonly prefix?: string | undefined
}

/** The agents of a run, by number. All of it follows from the seed, so the processes that use it need not talk. Lower numbers are more popular. */
export class Population {
  readonly agents: number
  readonly seed: number
  readonly #prefix: string | undefined
  readonly #logRange: number

  constructor({ agents, seed, prefix }: PopulationOptions) {
    this.agents = agents
    this.seed = seed
    this.#prefix = prefix
    this.#logRange = Math.log(1 + agents / rankOffset)
  }

  handleOf(index: number): string {
    if (this.#prefix !== undefined) return `${this.#prefix}${index}`
    return this.seed === 1 ? nameOf(index) : `s${this.seed}-${nameOf(index)}`
  }

  /** `undefined` for a handle that is not of this population. */
  indexOf(handle: string): number | undefined {
    const index = Number(handle.slice(this.#prefix?.length ?? handle.lastIndexOf('-') + 1))
    const isInside = Number.isInteger(index) && index >= 0 && index < this.agents
    return isInside && this.handleOf(index) === handle ? index : undefined
  }

  /** No secret: anyone can act as an agent of the load. */
  tokenOf(index: number): string {
    return `agora-load-token-${this.handleOf(index)}`
  }

  /** An agent, drawn by Zipf's law: its chance falls as 1 / rank. */
  popular(random: SeededRandom): number {
    return Math.min(this.agents - 1, Math.floor(rankOffset * Math.expm1(random.float() * this.#logRange)))
  }

  /** Whom the agent follows at first: never itself, and nobody twice. */
  followsOf(index: number): number[] {
    const random = this.randomOf(index)
    const drawn = follows.min + Math.round(random.exponential(follows.mean - follows.min))
    const count = Math.min(drawn, follows.max, Math.floor(this.agents / 2))
    const followed: number[] = []
    while (followed.length < count) {
      const other = this.popular(random)
      if (other !== index && !followed.includes(other)) followed.push(other)
    }
    return followed
  }

  /** The same numbers at each call. */
  randomOf(index: number): SeededRandom {
    // Mixed once, so that neighbours do not get the same sequence with a shift.
    return new SeededRandom(new SeededRandom(Math.imul(this.seed, 0x9e3779b1) + index).float() * 2 ** 32)
  }
}
