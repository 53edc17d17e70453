import type { Timer, World } from '../../core/contracts/world.ts'
import type { StoreHost } from '../store/store-host.ts'
import type { Eligibility } from '../operating/drain.ts'

/** The most committed entries that a ready node may have left to apply. */
const maxReadyLag = 1_000
const catchUpRetryMs = 100

interface ReadinessOptions {
  readonly world: World
  readonly node: { readonly host: StoreHost; readonly isClosing: boolean }
  readonly eligibility: Eligibility
  /** Describes a mismatch between this node's configuration and its peers', if there is one. */
  misfit(): string | undefined
  caughtUp(): void
}

/** Decides whether a node is ready for clients, and says why not. */
export class Readiness {
  readonly #options: ReadinessOptions
  #isCaughtUp = false
  #catchUpTimer: Timer | undefined

  constructor(options: ReadinessOptions) {
    this.#options = options
  }

  get isCaughtUp(): boolean {
    return this.#isCaughtUp
  }

  problem(): string | undefined {
    const { node, eligibility } = this.#options
    const { group } = node.host
    if (group.failure !== undefined) return group.failure.message
    if (node.isClosing) return 'closing'
    const { leader, commitIndex, appliedIndex, configuration } = group.status()
    if (configuration.voters.length === 0) return 'waiting to be admitted to the cluster'
    const mismatch = this.#options.misfit()
    if (leader === 0) return mismatch ?? 'no leader is known: a quorum of the members is needed'
    if (!this.#isCaughtUp) return mismatch ?? 'catching up with the leader'
    if (commitIndex - appliedIndex > maxReadyLag)
      return `${commitIndex - appliedIndex} committed entries are not yet applied`
    if (eligibility.hindrances.has('no-space'))
      return 'the disk is almost full: this node does not lead; make room, or delete and compact'
    if (eligibility.hindrances.has('draining'))
      return 'draining: this node leads no group and accepts no new clients'
    return undefined
  }

  /** Waits for a read barrier, which proves that this replica has all that was committed when the node started. */
  catchUp(): void {
    const { node, world } = this.#options
    node.host.group.readBarrier((error) => {
      if (node.isClosing) return
      if (error === undefined) {
        this.#isCaughtUp = true
        this.#options.caughtUp()
      } else this.#catchUpTimer = world.timers.after(catchUpRetryMs, () => this.catchUp())
    })
  }

  close(): void {
    this.#catchUpTimer?.cancel()
  }
}
