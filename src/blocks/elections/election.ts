import type { KeyValue, CallOptions } from '../../core/contracts/store.ts'
import { Service, type ServiceOptions } from '../../core/block/service.ts'
import { Campaign } from './campaign.ts'
import { electionOverview } from './election-overview.ts'
import type { CampaignOptions, Candidate, ElectionState, Leader, Leadership } from './election-types.ts'
import { electionKeys, leaderOf } from './election-view.ts'
import { ElectionViews } from './election-views.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import { LeadershipHandle } from './leadership.ts'
import { leaseTtlMs, randomId, shortText } from '../../core/block/names.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import { assertKnownOptions, callOptions } from '../../core/contracts/known-options.ts'
import { type Listing, listing } from '../../core/contracts/listing.ts'
import { assertResident } from '../../core/contracts/shifts.ts'

/** The guarantees that this block requires of the engine. */
export const electionRequirements: Requirements = {
  recipe: 'election',
  needs: ['linearizable', 'lease-survives-failover', 'server-time', 'fencing', 'watch-resume'],
}

/** The default values of the options. */
export const electionDefaults = { ttl: '10s' } as const

export type ElectionServiceOptions = ServiceOptions

/**
 * Leader election. Each election has at most one leader at a time, and its terms only increase. Candidates
 * lead in arrival order, unless a leader picks its successor.
 */
export class ElectionService extends Service {
  readonly #views: ElectionViews

  constructor(options: ElectionServiceOptions) {
    super('elections', electionRequirements, options, [LeadershipHandle])
    this.#views = new ElectionViews(options)
  }

  /**
   * Joins an election, and resolves when this candidate becomes the leader. It waits through store outages.
   * @throws `conflict` if the candidate's name is in use, `aborted` or `closed`.
   *
   * @example
   * ```ts
   * declare function lead(until: AbortSignal): Promise<void>
   * await using leadership = await althing.elections.campaign('scheduler')
   * await lead(leadership.lost)
   * ```
   */
  async campaign(name: string, options: CampaignOptions = {}): Promise<Leadership> {
    assertResident(this.world, 'campaigning in an election')
    assertKnownOptions(options, ['candidate', 'value', 'ttl', 'signal'])
    const keys = electionKeys(name)
    const candidate = options.candidate ?? randomId(this.world)
    keys.candidate(candidate) // Validates the name.
    const { store, world, keeper } = this
    const request = {
      election: name,
      keys,
      candidate,
      value: shortText('value', options.value, 65_536) ?? '',
      ttlMs: leaseTtlMs('ttl', options.ttl ?? electionDefaults.ttl),
    }
    const hold = await this.whileOpen(options.signal, (signal) =>
      new Campaign({ store, world, keeper }, this.#views, { ...request, signal }).run(),
    )
    const leadership = new LeadershipHandle(
      { store, election: name, keys, candidate, electedAtMs: world.clock.wallMs() },
      hold,
      () => this.held.delete(leadership),
    )
    this.held.set(leadership, () => leadership.resign())
    return leadership
  }

  /** Returns the current leader, or `undefined` if there is none. The read is linearizable. */
  async leader(name: string, options: CallOptions = {}): Promise<Leader | undefined> {
    options = callOptions(options)
    this.assertOpen()
    const reply = await this.store.range({ key: electionKeys(name).leader }, options)
    return leaderOf(reply.kvs[0])
  }

  /** Lists the waiting candidates in order of succession. */
  candidates(name: string, options: CallOptions = {}): Listing<Candidate> {
    return listing(async () => {
      options = callOptions(options)
      this.assertOpen()
      const { kvs } = await readWholeRange(this.store, electionKeys(name).range, options)
      return electionOverview(name, kvs).candidates
    })
  }

  /**
   * Yields the current state, and then each change of the leader or its value, until `signal` fires. A slow
   * or disconnected reader skips to the latest state.
   *
   * @example
   * ```ts
   * for await (const { leader } of althing.elections.observe('scheduler', { signal })) console.log(leader)
   * ```
   */
  observe(name: string, options: { readonly signal?: AbortSignal } = {}): AsyncIterable<ElectionState> {
    assertKnownOptions(options, ['signal'])
    const read = (kv: KeyValue | undefined, revision: number) => ({ leader: leaderOf(kv), revision })
    return this.follow(electionKeys(name).leader, read, options.signal, (before, now) =>
      isSameLeader(before.leader, now.leader),
    )
  }
}

function isSameLeader(a: Leader | undefined, b: Leader | undefined): boolean {
  return a?.term === b?.term && a?.value === b?.value
}
