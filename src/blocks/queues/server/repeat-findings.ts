import { storedNames } from '../../../core/messages/stored-names.ts'
import { type Finding, stuckFinding } from '../../../server/diagnosis/finding.ts'
import { blockMetrics } from '../../../server/metrics/block-metrics.ts'
import { QueueKeys, queuesPrefix } from '../queue-keys.ts'
import { stuckRepeats } from '../repeats.ts'

/** Finds the repeating jobs that do not match the running code, for `doctor` and alerts. It has no metrics. */
export const plugin = blockMetrics({
  read: async () => undefined,
  table: {},
  async examine({ store, world, timeoutMs }) {
    const call = { timeoutMs }
    const found = [] as Finding[]
    for (const name of await storedNames(store, queuesPrefix, call)) {
      const keys = new QueueKeys(name)
      const { kvs } = await store.range({ ...keys.range('repeats'), limit: 1_000, skipCount: true }, call)
      if (kvs.length === 0) continue
      const { count } = await store.range({ ...keys.range('members'), countOnly: true }, call)
      found.push(...(await stuckRepeats({ store, world, keys }, kvs, count > 0, call)).map(stuckFinding))
    }
    return found
  },
})
