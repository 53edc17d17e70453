import { byteCount } from '../../../core/contracts/byte-size.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { NodeServerOptions } from '../../node/node-server.ts'
import { checkedLingerMs } from '../../../cluster/replication/linger.ts'
import { minCacheBytes } from '../../../cluster/state/cache-shares.ts'
import { minQuotaBytes } from '../../../cluster/store/store-admission.ts'
import { durationMs, numberIn, wholeNumber } from '../../../cli/arguments.ts'
import type { Typed } from '../../../cli/command-form.ts'

/** The command-line options that limit and tune the stores on a node. */
export const storeForm = {
  '--quota <size>':
    'maximum size of a store, unless `althing quota` has set another (default: 8GiB; 2GiB for a shard and under pbft)',
  '--cache <size>':
    'approximate memory for the keys of a store; a larger store keeps its keys on disk (default: 96MiB)',
  '--keep <duration>': 'how long to keep older revisions (default: 1h)',
  '--keep-revisions <number>': 'how many older revisions to keep (default: 25000)',
  '--snapshot-entries <number>':
    'take a snapshot after this many log entries, and truncate the log to its last 10000 (default: 100000, or 64MiB)',
  '--linger <duration>':
    'batch the commits of a busy store at this interval, to save CPU and disk syncs; at most 50ms (default: adapts to the load)',
  '--max-leases <number>': 'maximum number of leases in a store (default: 200000)',
  '--lease-reads <share>':
    'speed up reads by letting the leader answer without a quorum check; the value is the maximum clock drift between nodes, such as 0.1 for 10 %, the same on all nodes (default: off)',
} as const

type StoreSettings = Pick<
  NodeServerOptions,
  'store' | 'keepRevisions' | 'snapshotEntries' | 'leaseDriftMax' | 'lingerMs'
>

export function storeFrom(given: Typed<typeof storeForm>): StoreSettings {
  const { quota, cache, keep, keepRevisions, snapshotEntries, maxLeases, leaseReads, linger } = given
  const bounds = {
    quotaBytes: quota === undefined ? undefined : quotaSize('--quota', quota),
    maxLeases: wholeNumber('--max-leases', maxLeases),
  }
  const cacheBytes = cache === undefined ? undefined : cacheSize(cache)
  const store = { bounds, cacheBytes, keepMs: durationMs('--keep', keep) }
  return {
    store,
    keepRevisions: wholeNumber('--keep-revisions', keepRevisions),
    snapshotEntries: wholeNumber('--snapshot-entries', snapshotEntries),
    lingerMs:
      linger === undefined
        ? undefined
        : checkedLingerMs('--linger', durationMs('--linger', linger, 0), linger),
    leaseDriftMax: leaseReads === undefined ? undefined : driftFrom(leaseReads),
  }
}

function cacheSize(text: string): number {
  const bytes = byteCount('--cache', text)
  if (bytes < minCacheBytes) throw invalidArgument('--cache', text, `at least ${minCacheBytes / 1024}KiB`)
  return bytes
}

function driftFrom(text: string): number {
  const share = numberIn(text)
  if (!(share > 0 && share < 1)) throw invalidArgument('--lease-reads', text, 'a number between 0 and 1')
  return share
}

/** Parses a quota, and checks its minimum. */
export function quotaSize(field: string, text: string): number {
  const bytes = byteCount(field, text)
  const min = `${minQuotaBytes / 1024 ** 2}MiB`
  if (bytes < minQuotaBytes) throw invalidArgument(field, text, `at least ${min}`)
  return bytes
}
