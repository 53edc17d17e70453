import type { NodeId } from '../raft/types.ts'
import { areDistinct } from './authenticator.ts'
import { Fetch } from './fetch.ts'
import { type Certificate, compareClaims, type MessageOf, type Position } from './messages.ts'
import type { Replica } from './replica.ts'
import { chain } from './slot-log.ts'
import { statements } from './statements.ts'

type Change = MessageOf<'view-change'>
type NewView = MessageOf<'new-view'>

/** A new-view message whose log this replica is fetching. */
interface Plan {
  readonly newView: NewView
  readonly fetch: Fetch
}

/**
 * PBFT's view change, which carries the committed log into a new view (OSDI section 4.4).
 *
 * A committed slot was prepared by a quorum, so any quorum of view-changes has a certificate for it, and all higher
 * certificates cover it too. The new view therefore begins with the log of the highest certificate, followed by a
 * null request.
 */
export class ViewChange {
  readonly #replica: Replica
  /** The newest view-change of each replica, including this one. */
  readonly #changes = new Map<NodeId, Change>()
  /** Caches each message's signature check for as long as the message is kept. */
  readonly #validity = new WeakMap<Change, boolean>()
  #plan: Plan | undefined
  #plansMade = 0

  constructor(replica: Replica) {
    this.#replica = replica
  }

  receiveViewChange(from: NodeId, message: Change): void {
    if (message.view >= Math.max(this.#replica.view, this.#changes.get(from)?.view ?? 0))
      this.#changes.set(from, message)
  }

  receiveNewView(from: NodeId, message: NewView): void {
    const replica = this.#replica
    const { view } = message
    if (from !== replica.roster.primaryOf(view) || view < replica.view) return
    if (view === replica.view && (replica.isActive || this.#plan?.newView.view === view)) return
    if (!this.#isJustified(message)) return
    if (view > replica.view) replica.enterView(view, [])
    this.#follow(message, from)
  }

  receiveData(message: MessageOf<'data'>): void {
    this.#plan?.fetch.receive(message)
  }

  tick(): void {
    const replica = this.#replica
    if (replica.isActive) return
    const ownChange = this.#changes.get(replica.id)
    if (ownChange?.view === replica.view) replica.multicast(ownChange, 'durable')
    // A liar may show a certificate but withhold its log. The primary then tries another quorum.
    const waitedMs = this.#plan === undefined ? 0 : replica.nowMs - this.#plan.fetch.progressMs
    if (replica.primary === replica.id && waitedMs > replica.options.electionTimeoutMs / 4) this.#select()
    this.#plan?.fetch.ask()
  }

  /** Advances the view change. Returns the new-view if this replica has just begun the view as its primary. */
  advance(mayLead: boolean): NewView | undefined {
    const replica = this.#replica
    if (replica.isActive || this.#plan?.newView.view !== replica.view) this.#plan = undefined
    if (replica.isActive) return undefined
    this.#announce()
    const isPrimary = replica.primary === replica.id
    if (isPrimary && !mayLead) return undefined
    if (isPrimary && this.#plan === undefined) this.#select()
    const plan = this.#plan
    if (plan === undefined || !this.#begin(plan)) return undefined
    return isPrimary ? plan.newView : undefined
  }

  #announce(): void {
    const replica = this.#replica
    const { view } = replica
    const prepared = replica.prepared ?? this.#substitute()
    const ownChange = this.#changes.get(replica.id)
    if (prepared === undefined || (ownChange?.view === view && ownChange.prepared === prepared)) return
    const signature = replica.keys.sign(statements.viewChange(view, prepared.claim))
    const change: Change = { kind: 'view-change', view, prepared, signature }
    this.#changes.set(replica.id, change)
    this.#validity.set(change, true)
    replica.multicast(change, 'durable')
  }

  /** Replaces a lost certificate with the lowest peer's that is at least as high. The snapshot covers the lost one. */
  #substitute(): Certificate | undefined {
    const { preparedView, log } = this.#replica
    const floor = { view: preparedView, index: log.start.index }
    const certificates = this.#validChanges().map(([, { prepared }]) => prepared)
    return certificates.find(({ claim }) => compareClaims(claim, floor) >= 0)
  }

  /** The valid view-changes for this view, lowest claim first. */
  #validChanges(): [NodeId, Change][] {
    return [...this.#changes]
      .filter(([signer, change]) => change.view === this.#replica.view && this.#isValid(signer, change))
      .sort(([, a], [, b]) => compareClaims(a.prepared.claim, b.prepared.claim))
  }

  #isValid(signer: NodeId, change: Change): boolean {
    const { view, prepared, signature } = change
    const isValid =
      this.#validity.get(change) ??
      (this.#replica.keys.isSigned(signer, statements.viewChange(view, prepared.claim), signature) &&
        this.#isCertificate(prepared, view))
    this.#validity.set(change, isValid)
    return isValid
  }

  #isCertificate({ claim, votes }: Certificate, beforeView: number): boolean {
    const { keys, roster } = this.#replica
    if (claim.view === 0) return claim.index === 0
    return claim.view < beforeView && keys.areVotes(votes, roster.quorum, statements.prepare(claim))
  }

  /** Whether a quorum has signed view-changes for the view, and `selected` is a certificate as high as any of them. */
  #isJustified({ view, changes, selected }: NewView): boolean {
    const { keys, roster } = this.#replica
    return (
      areDistinct(changes, roster.quorum) &&
      changes.every(({ claim }) => compareClaims(claim, selected.claim) <= 0) &&
      changes.every(({ signer, claim, signature }) =>
        keys.isSigned(signer, statements.viewChange(view, claim), signature),
      ) &&
      this.#isCertificate(selected, view)
    )
  }

  /** Picks a view-change that is the highest of some quorum, preferring one whose log the primary already has. */
  #select(): void {
    const { roster, view, log, committed } = this.#replica
    const valid = this.#validChanges()
    const candidates = valid
      .slice(roster.quorum - 1)
      .filter(([, { prepared }]) => this.#endOf(prepared).index >= committed)
    const chosen =
      candidates.findLast(([, { prepared }]) => log.has(this.#endOf(prepared))) ??
      candidates[this.#plansMade++ % candidates.length]
    if (chosen === undefined) return
    const [holder, { prepared: selected }] = chosen
    if (selected.claim.digest === this.#plan?.newView.selected.claim.digest) return
    const quorum = [...valid.slice(0, roster.quorum - 1), chosen]
    const changes = quorum.map(([signer, { prepared, signature }]) => ({
      signer,
      claim: prepared.claim,
      signature,
    }))
    this.#follow({ kind: 'new-view', view, changes, selected }, holder)
  }

  #follow(newView: NewView, holder: NodeId): void {
    const replica = this.#replica
    // Every second request goes to the replica that must have the log, unless it lies.
    const sources = [...replica.peers.keys()].flatMap((id) => (holder === replica.id ? [id] : [holder, id]))
    this.#plan = { newView, fetch: new Fetch(replica, this.#endOf(newView.selected), sources) }
  }

  /** The end of a certificate's log. If nothing was prepared, that is the log with which the group was created. */
  #endOf({ claim }: Certificate): Position {
    const { start } = this.#replica.log
    return claim.view === 0 && start.digest === '' ? start : claim
  }

  /** Installs the new log once it is complete. The old one may hold the last copy of a committed slot until then. */
  #begin({ newView, fetch }: Plan): boolean {
    const replica = this.#replica
    const { missing } = fetch
    if (missing === undefined) return false
    const opening = { view: newView.view, kind: 'null', data: new Uint8Array(0), client: undefined } as const
    replica.write([...missing, ...chain(fetch.end, [opening])])
    // Keep the certificate that matches the log, so that the next primary can fetch that log from here.
    replica.setPrepared(newView.selected)
    this.#plan = undefined
    return true
  }
}
