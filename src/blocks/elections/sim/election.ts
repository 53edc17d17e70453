import { bytesFromText } from '../../../core/base/bytes.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import { ElectionService } from '../election.ts'
import type { Leadership } from '../election-types.ts'
import { electionKeys } from '../election-view.ts'
import { fencedTxn } from '../../../core/block/fencing.ts'
import { checkLeadersInTurn } from './leaders-in-turn.ts'
import { checkFencedWrites } from '../../../testing/invariants/lock-exclusive.ts'
import { checkObservedLeaders, type ObservedLeader } from '../../../testing/invariants/observed-leaders.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import type { WatchedRight } from '../../../testing/recipe-simulation/recipe-observations.ts'
import {
  insisted,
  repeatedly,
  succeeded,
  tried,
  untilClosing,
  type User,
  useWhile,
} from '../../../testing/recipe-simulation/user.ts'
import { type CreateWorkload, Workload } from '../../../testing/recipe-simulation/workload.ts'

const lossCodes = ['lost', 'lease-not-found', 'stale-token']
const transferErrorCodes = ['not-found', ...lossCodes]
const campaignErrorCodes = ['conflict', ...lossCodes]

const electionName = (number: number): string => `election${number}`
const guardedKey = (election: string): string => `e/${election}`

/** The term that an observer saw last. */
interface Followed {
  readonly election: string
  term: number
}

/** The simulation's workload for elections. Users campaign, proclaim, make fenced writes, transfer and resign. */
class ElectionWorkload extends Workload<Followed> {
  readonly leavesNothingUnder = ['/althing/elections/']
  readonly counts = {
    led: 0,
    proclaimed: 0,
    transferred: 0,
    gaveUpStanding: 0,
    staleRefused: 0,
    observed: 0,
  }
  readonly #observed: ObservedLeader[] = []

  /** For the takeover test: becomes the leader, which the next user can only after this one is killed. */
  async take(user: User): Promise<void> {
    const service = new ElectionService(user)
    const { ttlMs: ttl } = user.configuration
    const leadership = await insisted(user, () => service.campaign(electionName(1), { ttl }))
    user.observations.acquired(user, rightOf(leadership))
  }

  async use(user: User): Promise<void> {
    await repeatedly(user, new ElectionService(user), (service) => this.#leadOnce(user, service))
  }

  override async observe(user: User): Promise<void> {
    const service = new ElectionService(user)
    const { things } = user.configuration
    const following = Array.from({ length: things }, (_, i) =>
      this.#follow(user, service, electionName(i + 1)),
    )
    await untilClosing(user)
    await service.close()
    await Promise.all(following)
  }

  override hasConverged(): boolean {
    const { configuration, log } = this.stage
    return (
      new Set(this.present.values()).size === configuration.observers &&
      [...this.present.keys()].every(({ election, term }) => {
        const [kv] = log.model.range({ key: electionKeys(election).leader, keysOnly: true }).kvs
        return (kv?.createRevision ?? 0) === term
      })
    )
  }

  override judge(): InvariantViolation | undefined {
    const { configuration, log } = this.stage
    const names = Array.from({ length: configuration.things }, (_, i) => electionName(i + 1))
    const keys = new Map(names.map((name) => [guardedKey(name), name]))
    for (const name of names) {
      const violation =
        checkLeadersInTurn(electionKeys(name), log.events) ??
        checkObservedLeaders(
          this.#observed.filter(({ election }) => election === name),
          electionKeys(name).leader,
          log.events,
        )
      if (violation !== undefined) return violation
    }
    return checkFencedWrites(keys, log)
  }

  override reached(): Readonly<Record<string, number>> {
    return { ...this.counts, observed: this.#observed.length }
  }

  async #leadOnce(user: User, service: ElectionService): Promise<void> {
    const { random, configuration, world } = user
    const election = electionName(random.integer(1, configuration.things))
    const deadline = new AbortController()
    const timer = world.timers.after(random.pick([1_000, 3_000, 8_000]), () => deadline.abort())
    const campaign = {
      value: `value of ${user.name}`,
      ttl: configuration.ttlMs,
      signal: deadline.signal,
      // With a fixed name, the user's candidacy from before a crash may still exist.
      ...(random.chance(0.5) ? { candidate: user.name.replace('.', '-') } : {}),
    }
    const leadership = await tried(user, () => service.campaign(election, campaign), campaignErrorCodes)
    timer.cancel()
    if (leadership === undefined) {
      this.counts.gaveUpStanding++
      return
    }
    this.counts.led++
    user.observations.acquired(user, rightOf(leadership))
    await this.#lead(user, service, leadership)
    this.rounds++
  }

  async #lead(user: User, service: ElectionService, leadership: Leadership): Promise<void> {
    const { random } = user
    const { election, term } = leadership
    const put = (what: string): { op: 'put'; key: string; value: Uint8Array } => {
      return { op: 'put', key: guardedKey(election), value: bytesFromText(`${term}:${what}`) }
    }
    let steps = 0
    await useWhile(
      user,
      () => leadership.isLeader,
      async () => {
        const what = `${user.name}-${++steps}`
        if (random.chance(0.3)) {
          if (await succeeded(user, () => leadership.proclaim(what), lossCodes)) this.counts.proclaimed++
        } else await tried(user, () => leadership.txn({ then: [put(what)] }), lossCodes)
      },
    )
    if (!leadership.isLeader || random.chance(0.3)) {
      const isStale = !leadership.isLeader
      const isWritten = await succeeded(
        user,
        () => fencedTxn(user.store, leadership.fence, { then: [put('late')] }),
        lossCodes,
      )
      if (isStale && !isWritten) this.counts.staleRefused++
    }
    if (random.chance(0.4)) await this.#transfer(user, service, leadership)
    user.observations.look()
    await succeeded(user, () => leadership.resign(), lossCodes)
  }

  async #transfer(user: User, service: ElectionService, leadership: Leadership): Promise<void> {
    const candidates = (await tried(user, () => service.candidates(leadership.election))) ?? []
    if (candidates.length === 0) return
    const { candidate } = user.random.pick(candidates)
    if (await succeeded(user, () => leadership.transfer(candidate), transferErrorCodes))
      this.counts.transferred++
  }

  async #follow(user: User, service: ElectionService, election: string): Promise<void> {
    const followed = { election, term: 0 }
    try {
      for await (const { leader, revision } of service.observe(election)) {
        const term = leader?.term ?? 0
        const observer = `${user.name}/${election}`
        this.#observed.push({ observer, election, term, value: leader?.value ?? '', revision })
        followed.term = term
        this.present.set(followed, user.name)
        await pause(user.world, user.random.exponential(50))
      }
    } catch (error) {
      if (!user.isClosing()) throw error
    }
  }
}

function rightOf(leadership: Leadership): WatchedRight {
  return {
    name: leadership.election,
    token: leadership.term,
    fence: leadership.fence,
    lost: leadership.lost,
    get isHeld() {
      return leadership.isLeader
    },
  }
}

export const createWorkload: CreateWorkload = (stage) => new ElectionWorkload(stage)
