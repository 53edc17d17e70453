// Converts stored configuration records to the objects that the API returns.
import { mapValues } from '../../core/base/map-values.ts'
import { differences, type SecretPlace } from './config-document.ts'
import type { ConfigRecord, HistoryEntry, StoredValue, StoredValues, StoredVersion } from './config-record.ts'
import type {
  ConfigDifference,
  ConfigDocument,
  ConfigVersion,
  HistoryItem,
  ScopeSummary,
  ShownValue,
  ShownValues,
} from './config-types.ts'
import type { SecretBox } from './secret-box.ts'

/** Decrypts a secret only if a `box` is given. Otherwise it shows only the id of the secret's master key. */
export function shownValue(stored: StoredValue, place: SecretPlace, box?: SecretBox): ShownValue {
  if ('value' in stored) return { value: stored.value, isSecret: false }
  const { key } = stored.secret
  return box === undefined
    ? { isSecret: true, key }
    : { isSecret: true, key, value: box.open(place, stored.secret) }
}

function shownValues(values: StoredValues, place: Omit<SecretPlace, 'key'>, box?: SecretBox): ShownValues {
  const entries = Object.entries(values).map(
    ([key, stored]) => [key, shownValue(stored, { ...place, key }, box)] as const,
  )
  return Object.fromEntries(entries.toSorted(([a], [b]) => (a < b ? -1 : 1)))
}

export function shownVersion(scope: string, stored: StoredVersion, box?: SecretBox): ConfigVersion {
  const { version, cause, author, message, atMs } = stored
  const values = shownValues(stored.values, { scope }, box)
  const instances = mapValues(stored.instances, (each, instance) =>
    shownValues(each, { scope, instance }, box),
  )
  return { version, cause, author, message, atMs, values, instances }
}

export function shownDocument(scope: string, record: ConfigRecord, box?: SecretBox): ConfigDocument {
  const { latest, stable, staged, schema } = record
  return {
    scope,
    latest,
    stable: shownVersion(scope, stable, box),
    staged: staged && {
      version: shownVersion(scope, staged.version, box),
      ...staged.rule,
      steps: staged.steps,
    },
    schema,
  }
}

export function shownDifferences(
  scope: string,
  before: StoredVersion,
  after: StoredVersion,
  box?: SecretBox,
): readonly ConfigDifference[] {
  return differences(before, after).map(({ key, instance, before: old, after: now }) => {
    const place = { scope, key, instance }
    return {
      key,
      instance,
      before: old === undefined ? undefined : shownValue(old, place, box),
      after: now === undefined ? undefined : shownValue(now, place, box),
    }
  })
}

export function historyItem({ version, cause, author, message, atMs, steps }: HistoryEntry): HistoryItem {
  return { version, cause, author, message, atMs, steps }
}

export function summaryOf(scope: string, { latest, stable, staged, schema }: ConfigRecord): ScopeSummary {
  const newest = staged?.version ?? stable
  return {
    scope,
    latest,
    stable: stable.version,
    staged: staged === undefined ? undefined : { version: staged.version.version, ...staged.rule },
    keys: Object.keys(newest.values).length,
    hasSchema: schema !== undefined,
    author: newest.author,
    atMs: newest.atMs,
  }
}
