import { votersOf } from '../../../protocols/raft/configuration.ts'
import type { NodeId } from '../../../protocols/raft/types.ts'
import type { MemberStep } from '../../../testing/invariants/cluster-view.ts'
import type { FaultInjector } from '../../../testing/world/fault-injector.ts'
import type { SeededRandom } from '../../../testing/world/seeded-random.ts'
import type { StoreCluster } from '../../../testing/store-simulation/store-cluster.ts'

interface Ambush {
  /** Probabilities of striking when it is due. Each run draws one of them. */
  readonly chances: readonly number[]
  isDue(step: MemberStep): boolean
  strike(step: MemberStep): void
}

/**
 * Injects faults at the worst moments. A consensus bug reaches a client only if the right nodes fail within
 * milliseconds, which random faults hardly ever achieve. Ambushes look inside the nodes to aim, but check nothing.
 */
export class Ambushes {
  readonly #cluster: StoreCluster
  readonly #injector: FaultInjector
  readonly #random: SeededRandom
  readonly #electionMs: number
  readonly #ambushChances: readonly (readonly [Ambush, number])[]
  #isOver = false
  #noCommitAmbushUntilMs = 0

  constructor(cluster: StoreCluster, injector: FaultInjector, electionTimeoutMs: number) {
    this.#cluster = cluster
    this.#injector = injector
    this.#random = injector.simulation.random('ambushes')
    this.#electionMs = electionTimeoutMs
    this.#ambushChances = this.#ambushes().map((each) => [each, this.#random.pick(each.chances)])
  }

  stepped(step: MemberStep): void {
    if (this.#isOver) return
    for (const [ambush, chance] of this.#ambushChances)
      if (ambush.isDue(step) && this.#random.chance(chance)) this.#injector.soon(0, () => ambush.strike(step))
  }

  /** Starts no more ambushes. The injector heals those that remain. */
  end(): void {
    this.#isOver = true
  }

  #ambushes(): readonly Ambush[] {
    const commits = ({ before, after, timeMs }: MemberStep): boolean =>
      after.role === 'leader' &&
      after.commitIndex > (before?.commitIndex ?? 0) &&
      timeMs > this.#noCommitAmbushUntilMs
    const wins = ({ before, after }: MemberStep): boolean =>
      after.role === 'leader' && before?.role !== 'leader'
    return [
      {
        // A leader hands over, and never hears that it was replaced.
        chances: [0, 0.8],
        isDue: ({ effects }) =>
          effects.some((each) => each.type === 'send' && each.message.type === 'timeoutNow'),
        strike: ({ member }) => this.#cut(this.#others([member.id]), [member.id], false),
      },
      {
        // A new leader reaches few followers, or none (figure 8 of the raft paper).
        chances: [0, 0.3, 0.6],
        isDue: wins,
        strike: ({ member }) =>
          this.#injector.soon(this.#random.exponential(30), () => this.#isolate(member.id)),
      },
      {
        // Some members never hear of a campaign, and may begin their own in the same term.
        chances: [0, 0.7],
        isDue: ({ before, after }) => after.role === 'pre-candidate' && before?.role === 'follower',
        strike: ({ member }) => {
          const others = this.#random.shuffle(this.#others([member.id]))
          this.#cut([member.id], others.slice(0, Math.floor(others.length / 2)), true)
        },
      },
      {
        // The voters of a new leader lose their power before they hear from it.
        chances: [0, 0.5],
        isDue: wins,
        strike: ({ member }) => {
          this.#cut([member.id], this.#others([member.id]), true)
          this.#cutPowerBriefly(this.#others([member.id]))
        },
      },
      { chances: [0, 0.02, 0.1], isDue: commits, strike: (step) => this.#loseTheNewest(step) },
      { chances: [0, 0.02], isDue: commits, strike: ({ member }) => this.#isolate(member.id) },
      {
        // The old voters hear nothing of a change of members.
        chances: [0.3, 0.8],
        isDue: ({ effects }) => effects.some(({ type }) => type === 'configurationAppended'),
        strike: ({ member, before }) => {
          const old = (before?.configuration.voters ?? []).filter((id) => id !== member.id)
          this.#cut(old, this.#others(old), true)
        },
      },
    ]
  }

  /** Cuts the power right after a commit, and keeps the minority with the longest logs out of the next election. */
  #loseTheNewest({ after }: MemberStep): void {
    const voters = votersOf(after.configuration)
    const lastDurableIndex = (id: NodeId): number =>
      this.#cluster.own.view.members.get(id)?.durable.lastIndex ?? 0
    const newest = voters
      .toSorted((a, b) => lastDurableIndex(b) - lastDurableIndex(a))
      .slice(0, Math.floor((voters.length - 1) / 2))
    this.#cutPowerBriefly(voters)
    this.#cut(newest, this.#others(newest), true)
  }

  #isolate(id: NodeId): void {
    const side = [id, ...this.#others([id]).filter(() => this.#random.chance(0.2))]
    this.#cut(side, this.#others(side), true)
  }

  #others(ids: readonly NodeId[]): NodeId[] {
    return [...this.#cluster.own.view.members.keys()].filter((id) => !ids.includes(id))
  }

  /** Blocks these links for long enough that the other members can elect a leader and serve. */
  #cut(from: readonly NodeId[], to: readonly NodeId[], isBothWays: boolean): void {
    const { simulation } = this.#injector
    const a = this.#hostsOf(from)
    const b = this.#hostsOf(to)
    const undo = isBothWays ? simulation.network.partition(a, b) : simulation.network.blockOneWay(a, b)
    const durationMs = Math.ceil(this.#electionMs * this.#random.between(1.5, 4))
    this.#injector.note(isBothWays ? 'partition' : 'one-way', a.join(), `from ${b.join()}`)
    this.#injector.atHeal(undo, durationMs)
    this.#noCommitAmbushUntilMs = simulation.nowMs + durationMs / 2
  }

  #cutPowerBriefly(ids: readonly NodeId[]): void {
    for (const process of ids.flatMap((id) => this.#cluster.processOf(id) ?? [])) {
      if (!process.isRunning) continue
      this.#injector.note('restart', process.name, 'power')
      process.crash('power')
      this.#injector.atHeal(() => this.#injector.revive(process), 1)
    }
  }

  #hostsOf(ids: readonly NodeId[]): string[] {
    return ids.flatMap((id) => this.#cluster.processOf(id)?.host ?? [])
  }
}
