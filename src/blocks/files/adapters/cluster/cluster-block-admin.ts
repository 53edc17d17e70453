import type {
  BlockAdmin,
  BlockSettings,
  BlocksStatus,
  ScrubReport,
} from '../../../../core/contracts/block-admin.ts'
import { isAlthingError } from '../../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../../core/contracts/store.ts'
import type { BlockLink } from './block-link.ts'
import { checkBlockSettings } from '../../server/block-settings.ts'

const scrubTimeoutMs = 7 * 24 * 3_600_000

/** The operator's calls on a cluster's block storage: its status, its settings, and a check of all checksums. */
export class ClusterBlockAdmin implements BlockAdmin {
  readonly #link: BlockLink

  constructor(link: BlockLink) {
    this.#link = link
  }

  async status(options?: CallOptions): Promise<BlocksStatus> {
    return JSON.parse(String(await this.#link.operate('blocks.status', null, options))) as BlocksStatus
  }

  async configure(settings: Partial<BlockSettings>, options?: CallOptions): Promise<BlockSettings> {
    return (await this.#link.operate(
      'blocks.configure',
      checkBlockSettings(settings),
      options,
    )) as BlockSettings
  }

  async scrub(options: CallOptions = {}): Promise<readonly ScrubReport[]> {
    const { nodes } = await this.status(options)
    const call = { signal: options.signal, timeoutMs: scrubTimeoutMs }
    return await Promise.all(
      nodes.map(async ({ id: node }) => {
        try {
          return {
            node,
            checked: (await this.#link.call(node, { verb: 'scrub' }, call)) as ScrubReport['checked'],
          }
        } catch (error) {
          if (isAlthingError(error) && error.retryable) return { node }
          throw error
        }
      }),
    )
  }
}
