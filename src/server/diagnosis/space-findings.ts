import type { CallOptions, Store } from '../../core/contracts/store.ts'
import { declaredData } from '../inventory/declared-data.ts'
import { spaceOf } from '../../cluster/store/store-admission.ts'
import { takeInventory } from '../inventory/take-inventory.ts'
import { countedBytes } from '../../core/model/store-size.ts'
import { type Finding, problem, warning } from './finding.ts'
import { shownBytes } from './machine-findings.ts'

const listedShare = 0.05

/** Adds to a finding which blocks fill the store, and how to free each. Reads every key. */
export async function withContents(finding: Finding, store: Store, call: CallOptions = {}): Promise<Finding> {
  const { holdings } = await takeInventory(store, { ...call, without: ['topics', 'blobs'] })
  const total = holdings.reduce((sum, each) => sum + countedBytes(each), 0)
  const lines = holdings
    .filter((each) => countedBytes(each) >= listedShare * total)
    .sort((a, b) => countedBytes(b) - countedBytes(a))
    .map((each) => {
      const name = each.owner === 'user' ? 'your own keys' : each.owner
      const { toFree = 'remove those that you no longer need' } = declaredData[each.owner]
      return `${shownBytes(countedBytes(each))} are ${name}: ${toFree}`
    })
  return { ...finding, advice: [finding.advice ?? 'free room', ...lines].join('. ') }
}

/** The shards that are full or nearly full. */
export async function shardFindings(store: Store, quotaBytes: number): Promise<Finding[]> {
  const admin = await store.openShards?.()
  if (admin === undefined) return []
  try {
    const findings: Finding[] = []
    for (const { name } of await admin.list())
      for (const { id, copies } of (await admin.describe(name)).shards) {
        const bytes = Math.max(0, ...copies.map(({ report }) => (report ? countedBytes(report) : 0)))
        const { state } = spaceOf(bytes, quotaBytes, undefined)
        if (state === 'ok') continue
        const subject = `shard ${id} of ${name}`
        const message = `${subject} has ${shownBytes(bytes)} of its quota of ${shownBytes(quotaBytes)}: ${state.replace('-', ' ')}`
        const command = `althing quota ${shownBytes(2 * quotaBytes).replace(' ', '')}`
        const found = state === 'full' ? problem : warning
        findings.push(
          found('quota', message, 'delete keys, split the shard, or raise the quota', { subject, command }),
        )
      }
    return findings
  } finally {
    await admin.close()
  }
}
