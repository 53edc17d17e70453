import type { LeaseId, LeaseStatus } from '../../core/contracts/store.ts'
import { fewLeases } from '../../core/model/validate.ts'
import type { StoreModel } from '../../core/model/store-model.ts'

/** Requests a page of up to `limit` leases with ids greater than `after`. */
export interface LeasePageRequest {
  /** Lists only leases with a greater id. Default: 0. */
  readonly after?: LeaseId
  /** The maximum number of leases to return. Default and maximum: 10,000. */
  readonly limit?: number
}

/** A page of leases, ordered by id. */
export interface LeasePage {
  readonly leases: readonly LeaseStatus[]
  /** Whether more leases follow this page. */
  readonly more: boolean
}

const maxLeases = 10_000
/** The most key bytes in a page, so that it fits in a frame and is built in a few milliseconds. */
const maxKeyBytes = 2 * 1024 * 1024
/** The bytes that a lease or a key takes in addition to the key itself. */
const overheadBytes = 16

/** Returns a page of the current leases. A lease with too many keys for a page lists the first, with `moreKeys`. */
export function pageOfLeases(
  model: StoreModel,
  { after = 0, limit = maxLeases }: LeasePageRequest,
): LeasePage {
  const maxCount = Math.min(limit < 1 ? maxLeases : limit, maxLeases)
  const leases: LeaseStatus[] = []
  let bytes = 0
  let more = false
  model.leases(after, (status) => {
    const fits = bytesOf(status) <= maxKeyBytes - bytes
    more = leases.length >= maxCount || bytes >= maxKeyBytes || (!fits && leases.length > 0)
    if (more) return false
    const lease = fits ? status : withFirstKeys(status)
    bytes += bytesOf(lease)
    leases.push(lease)
    return true
  })
  return { leases, more }
}

function withFirstKeys(status: LeaseStatus): LeaseStatus {
  let bytes = overheadBytes
  const end = status.keys.findIndex((key) => {
    bytes += key.length + overheadBytes
    return bytes > maxKeyBytes
  })
  return { ...status, keys: status.keys.slice(0, end), moreKeys: true }
}

function bytesOf({ keys }: LeaseStatus): number {
  let bytes = overheadBytes
  for (const key of keys) bytes += key.length + overheadBytes
  return bytes
}

/** Reads every page of leases, or only the pages from the lowest to the highest of `ids`. */
export async function allLeases(
  page: (request: LeasePageRequest) => Promise<LeasePage>,
  ids?: readonly LeaseId[],
): Promise<readonly LeaseStatus[]> {
  const sortedIds = fewLeases(ids)
  const last = sortedIds?.at(-1) ?? Infinity
  const all: LeaseStatus[] = []
  for (let after = (sortedIds?.[0] ?? 1) - 1; after < last;) {
    const { leases, more } = await page({ after, limit: sortedIds && Math.min(maxLeases, last - after) })
    for (const status of leases) all.push(status)
    if (!more) break
    after = leases.at(-1)?.lease ?? last
  }
  return all
}
