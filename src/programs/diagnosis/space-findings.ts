import type { CallOptions, Store } from '../../core/contracts/store.ts'
import { declaredData } from '../inventory/declared-data.ts'
import { takeInventory } from '../inventory/take-inventory.ts'
import { countedBytes } from '../../core/model/store-size.ts'
import { type Finding, shownBytes } from '../../server/diagnosis/finding.ts'

const listedShare = 0.05

/** Adds to a quota finding which blocks fill the store, and how to free each. Reads every key. */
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
