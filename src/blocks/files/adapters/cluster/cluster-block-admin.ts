import { blobLimits } from '../../../../core/contracts/blobs.ts'
import type {
  BlockAdmin,
  BlockSettings,
  BlocksStatus,
  ScrubReport,
} from '../../../../core/contracts/block-admin.ts'
import { isAlthingError } from '../../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../../core/contracts/store.ts'
import type { Plain } from '../../../../cluster/operating/operator-calls.ts'
import type { BlockLink } from './block-link.ts'
import { checkBlockSettings } from '../../server/block-settings.ts'

const scrubTimeoutMs = 7 * 24 * 3_600_000

/** {@link BlockAdmin} on a cluster. */
export class ClusterBlockAdmin implements BlockAdmin {
  readonly #link: BlockLink

  constructor(link: BlockLink) {
    this.#link = link
  }

  async status(options?: CallOptions): Promise<BlocksStatus> {
    return JSON.parse(String(await this.#operate('blocks.status', null, options))) as BlocksStatus
  }

  async configure(settings: Partial<BlockSettings>, options?: CallOptions): Promise<BlockSettings> {
    return (await this.#operate('blocks.configure', checkBlockSettings(settings), options)) as BlockSettings
  }

  async scrub(options: CallOptions = {}): Promise<readonly ScrubReport[]> {
    const { nodes } = await this.status(options)
    return await Promise.all(
      nodes.map(async ({ id: node }) => {
        try {
          const checked = await this.#link.call(
            node,
            { verb: 'scrub' },
            { signal: options.signal, timeoutMs: scrubTimeoutMs },
          )
          return { node, checked: checked as ScrubReport['checked'] }
        } catch (error) {
          if (isAlthingError(error) && error.retryable) return { node }
          throw error
        }
      }),
    )
  }

  #operate(
    name: string,
    argument: Plain,
    { signal, timeoutMs = blobLimits.timeoutMsDefault }: CallOptions = {},
  ): Promise<unknown> {
    return this.#link.operate(name, argument, { signal, timeoutMs })
  }
}
