import { spaceOf } from '../../../cluster/store/store-admission.ts'
import type { Store } from '../../../core/contracts/store.ts'
import { countedBytes } from '../../../core/model/store-size.ts'
import { type Finding, problem, shownBytes, warning } from '../../../server/diagnosis/finding.ts'
import { withClosing } from '../../../core/base/ending-with.ts'

/** Reports the shards that are full or nearly full, for `althing doctor`. */
export async function shardFindings(store: Store, quotaBytes: number): Promise<Finding[]> {
  const admin = await store.openShards?.()
  if (admin === undefined) return []
  return await withClosing(admin, async () => {
    const findings: Finding[] = []
    for (const { name } of await admin.list())
      for (const { id, copies } of (await admin.describe(name)).shards) {
        const bytes = Math.max(0, ...copies.map(({ report }) => (report ? countedBytes(report) : 0)))
        const { state } = spaceOf(bytes, quotaBytes, undefined)
        if (state === 'ok') continue
        const subject = `shard ${id} of ${name}`
        const message = `${subject} uses ${shownBytes(bytes)} of its quota of ${shownBytes(quotaBytes)}: ${state.replace('-', ' ')}`
        const command = `althing quota ${shownBytes(2 * quotaBytes).replace(' ', '')}`
        const finding = state === 'full' ? problem : warning
        findings.push(
          finding('quota', message, 'delete keys, split the shard, or raise the quota', { subject, command }),
        )
      }
    return findings
  })
}
