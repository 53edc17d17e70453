import { counted } from '../../core/base/counted.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { KeyRange, Store } from '../../core/contracts/store.ts'
import { clientKeys } from '../inventory/owners.ts'
import { takeInventory } from '../inventory/take-inventory.ts'
import type { KeySurvey } from './key-survey.ts'
import { markerKey } from '../../server/migration/marker.ts'

/** What a migration has copied to the new store. */
export interface Moved {
  /** Absent if every key moves. */
  readonly range: KeyRange | undefined
  /** The counts of the old store's keys in that range. */
  readonly survey: KeySurvey
  readonly topics: readonly { readonly name: string }[]
  readonly blobs: number
}

/** Describes the old store's data that a migration leaves behind, in one line for each kind. */
export async function leftBehind(from: Store, moved: Moved): Promise<string[]> {
  // The keys are counted already, so only topics and blobs are listed.
  const { holdings, unknown: unlistedParts } = await takeInventory(from, { without: ['keys', 'shards'] })
  const lines = [...moved.survey.leased('process')].map(
    ([owner, { keys }]) => `${counted(keys, 'key')} (${owner}) attached to the leases of running processes`,
  )
  if (moved.range !== undefined) lines.push(...(await keysOutside(from, moved.range)))
  for (const topic of holdings.flatMap(({ topics }) => topics))
    if (!moved.topics.some(({ name }) => name === topic)) lines.push(`the messages of topic ${topic}`)
  const blobsLeft = holdings.reduce((sum, each) => sum + each.blobs, 0) - moved.blobs
  if (blobsLeft > 0) lines.push(counted(blobsLeft, 'blob'))
  return [...lines, ...unlistedParts.map((part) => `perhaps ${part}`)]
}

async function keysOutside(from: Store, range: KeyRange): Promise<string[]> {
  const count = async (of: KeyRange) => (await from.range({ ...of, countOnly: true })).count
  try {
    // The key in which the migration records its progress is not the user's data.
    const userKeys = (await count(clientKeys)) - (await count({ key: markerKey }))
    const keys = userKeys - (await count(range))
    return keys > 0 ? [`${counted(keys, 'key')} outside the prefix`] : []
  } catch (error) {
    if (!isAlthingError(error, 'permission-denied')) throw error
    return ['all keys outside the prefix']
  }
}
