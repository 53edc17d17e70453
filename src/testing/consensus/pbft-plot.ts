import type { Keyring } from '../../protocols/keyring.ts'
import { Authenticator } from '../../protocols/pbft/authenticator.ts'
import type { Votes } from '../../protocols/pbft/messages.ts'
import { Roster } from '../../protocols/pbft/roster.ts'
import type { Message, NodeId } from '../../protocols/raft/types.ts'
import type { SeededRandom } from '../world/seeded-random.ts'
import type { RunSetting } from './subject.ts'

/** What the Byzantine members (liars) of one run share: their keys, and how they split the honest ones in two sides. */
export class Plot {
  readonly random: SeededRandom
  readonly roster: Roster
  readonly liars: readonly NodeId[]
  readonly honest: readonly NodeId[]
  /** True if there are more liars than PBFT tolerates. They then only split the group, as other lies would stop it. */
  readonly canSplit: boolean
  /** Each liar runs two replicas, one for each side (Bano et al., "Twins: BFT Systems Made Robust"). */
  readonly hasTwins: boolean
  /** True if a twin receives only from its own side. */
  readonly areTwinsDeaf: boolean
  /** Which twin of a liar sent a message to another liar. The protocol's messages have no field for that. */
  readonly twinOf = new WeakMap<Message, number>()
  readonly #keys = new Map<NodeId, Authenticator>()
  readonly #eraMs: number
  /** The honest replicas of side 1, in each era. */
  readonly #sides: ReadonlySet<NodeId>[] = []

  constructor({ random, founders, liars }: RunSetting, keyringOf: (id: NodeId) => Keyring) {
    this.random = random
    this.roster = new Roster(founders)
    this.liars = liars
    this.honest = founders.filter((id) => !liars.includes(id))
    this.canSplit = liars.length >= this.roster.weak
    this.hasTwins = this.canSplit || random.chance(0.5)
    this.areTwinsDeaf = this.canSplit || random.chance(0.5)
    this.#eraMs = this.canSplit ? Infinity : random.pick([700, 3_000, Infinity])
    for (const id of liars) this.#keys.set(id, new Authenticator(id, founders, keyringOf(id)))
  }

  keysOf(liar: NodeId): Authenticator {
    return this.#keys.get(liar) as Authenticator
  }

  /** The true signatures of all liars. */
  votesFor(statement: Uint8Array): Votes {
    return this.liars.map((signer) => ({ signer, signature: this.keysOf(signer).sign(statement) }))
  }

  /** Returns enough votes to fool a careless check: the liars' own repeated, or under the names of others. */
  falseVotesFor(statement: Uint8Array, count: number): Votes {
    const own = this.votesFor(statement)
    const names = this.random.pick([this.honest, this.liars, []])
    const votes = [...own]
    for (let i = 0; votes.length < count && names.length > 0; i++)
      votes.push({ ...(own[i % own.length] as Votes[number]), signer: names[i % names.length] as NodeId })
    return votes
  }

  /** Returns 0 or 1. The sides are redrawn in each era, a fixed period of time. */
  sideOf(honest: NodeId, nowMs: number): number {
    const era = Math.floor(nowMs / this.#eraMs)
    if (this.#sides[era] === undefined) {
      const shuffled = this.random.shuffle(this.honest)
      const half = Math.floor((shuffled.length + this.random.integer(0, 1)) / 2)
      this.#sides[era] = new Set(shuffled.slice(0, half))
    }
    return Number(this.#sides[era].has(honest))
  }
}
