import type { TxnRequest } from '../../../core/contracts/store.ts'
import { bytesFromText } from '../../../core/base/bytes.ts'
import { ElectionService } from '../election.ts'
import type { Leadership } from '../election-types.ts'
import { electionKeys } from '../election-view.ts'
import { fencedTxn } from '../../../core/block/fencing.ts'
import { checkLeadersInTurn } from './leaders-in-turn.ts'
import { checkFencedWrites } from '../../../testing/invariants/lock-exclusive.ts'
import { checkObservedLeaders, type ObservedLeader } from '../../../testing/invariants/observed-leaders.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import { heldWhile, type WatchedRight } from '../../../testing/recipe-simulation/recipe-observations.ts'
import { lossCodes, type User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'

const transferErrorCodes = ['not-found', ...lossCodes]
const campaignErrorCodes = ['conflict', ...lossCodes]

const guardedKey = (election: string): string => `e/${election}`

/** The term that an observer saw last. */
interface Followed {
  readonly election: string
  term: number
}

/** The simulation's workload for elections. Users campaign, proclaim, make fenced writes, transfer and resign. */
export class ElectionWorkload extends Workload<Followed> {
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
    const leadership = await user.insisted(() => service.campaign('election1', { ttl: user.ttlMs }))
    user.observations.acquired(user, rightOf(leadership))
  }

  async use(user: User): Promise<void> {
    await user.repeatWith(new ElectionService(user), (service) => this.#leadOnce(user, service))
  }

  override async observe(user: User): Promise<void> {
    const service = new ElectionService(user)
    const following = this.namesOf('election').map((election) => this.#follow(user, service, election))
    await user.observeWith(service, following)
  }

  override hasConverged(): boolean {
    const termOf = (election: string) => this.stored(electionKeys(election).leader)?.createRevision ?? 0
    return (
      new Set(this.present.values()).size === this.stage.configuration.observers &&
      [...this.present.keys()].every(({ election, term }) => term === termOf(election))
    )
  }

  override judge(): InvariantViolation | undefined {
    const { log } = this.stage
    const names = this.namesOf('election')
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

  async #leadOnce(user: User, service: ElectionService): Promise<void> {
    const { random, world } = user
    const election = random.pick(this.namesOf('election'))
    const deadline = new AbortController()
    const timer = world.timers.after(random.pick([1_000, 3_000, 8_000]), () => deadline.abort())
    const campaign = {
      value: `value of ${user.name}`,
      ttl: user.ttlMs,
      signal: deadline.signal,
      // With a fixed name, the user's candidacy from before a crash may still exist.
      ...(random.chance(0.5) ? { candidate: user.name.replace('.', '-') } : {}),
    }
    const leadership = await user.tried(() => service.campaign(election, campaign), campaignErrorCodes)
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
    const writeOf = (text: string): TxnRequest => ({
      then: [{ op: 'put', key: guardedKey(election), value: bytesFromText(`${term}:${text}`) }],
    })
    let steps = 0
    await user.useWhile(
      () => leadership.isLeader,
      async () => {
        const what = `${user.name}-${++steps}`
        if (random.chance(0.3)) {
          if (await user.succeeded(() => leadership.proclaim(what), lossCodes)) this.counts.proclaimed++
        } else await user.tried(() => leadership.txn(writeOf(what)), lossCodes)
      },
    )
    if (!leadership.isLeader || random.chance(0.3)) {
      const isStale = !leadership.isLeader
      const write = () => fencedTxn(user.store, leadership.fence, writeOf('late'))
      const isWritten = await user.succeeded(write, lossCodes)
      if (isStale && !isWritten) this.counts.staleRefused++
    }
    if (random.chance(0.4)) await this.#transfer(user, service, leadership)
    user.observations.look()
    await user.succeeded(() => leadership.resign(), lossCodes)
  }

  async #transfer(user: User, service: ElectionService, leadership: Leadership): Promise<void> {
    const candidates = (await user.tried(() => service.candidates(leadership.election))) ?? []
    if (candidates.length === 0) return
    const { candidate } = user.random.pick(candidates)
    if (await user.succeeded(() => leadership.transfer(candidate), transferErrorCodes))
      this.counts.transferred++
  }

  async #follow(user: User, service: ElectionService, election: string): Promise<void> {
    const followed = { election, term: 0 }
    for await (const { leader, revision } of service.observe(election)) {
      const term = leader?.term ?? 0
      const observer = `${user.name}/${election}`
      this.counts.observed++
      this.#observed.push({ observer, election, term, value: leader?.value ?? '', revision })
      followed.term = term
      this.present.set(followed, user.name)
      await user.pause(user.random.exponential(50))
    }
  }
}

function rightOf(leadership: Leadership): WatchedRight {
  const { election: name, term: token, fence, lost } = leadership
  return heldWhile(() => leadership.isLeader, { name, token, fence, lost })
}
