import type { Logger } from '../../core/contracts/world.ts'
import type { StoreSpace } from './store-admission.ts'

/** Logs when a store nears its quota, reaches it, or has room again. */
export class SpaceWarning {
  readonly #logger: Logger
  #loggedState: StoreSpace['state'] = 'ok'

  constructor(logger: Logger) {
    this.#logger = logger
  }

  check(space: StoreSpace): void {
    const { state, bytes, quotaBytes, reason } = space
    if (state === this.#loggedState) return
    // Near the threshold, the state could flip with each command. So recovery is logged only well below it.
    if (state === 'ok' && bytes > recoveredShare * quotaBytes) return
    this.#loggedState = state
    const fields = { bytes, quotaBytes, reason }
    if (state === 'full')
      this.#logger.log('error', 'the store is full: only writes that free space are accepted', fields)
    else if (state === 'nearly-full')
      this.#logger.log(
        'warn',
        'the store is nearly full; delete data or raise the quota with `althing quota`',
        fields,
      )
    else this.#logger.log('info', 'the store has room again', fields)
  }
}

/** The share of the quota below which a store is reported to have room again. */
const recoveredShare = 0.75
