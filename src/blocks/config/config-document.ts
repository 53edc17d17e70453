// Pure functions on the stored values of a configuration: merging its layers, applying a change, and diffing.
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { registryName } from '../discovery/instance-entry.ts'
import { checkedKey, type StoredValue, type StoredValues, type StoredVersion } from './config-record.ts'
import { equalJson } from '../../core/schemas/json-value.ts'
import { didYouMean } from '../../core/contracts/no-such-name.ts'

/** Where a value of the merged view comes from. */
export type ConfigLayer = 'global' | 'service' | 'instance'

export interface MergedValue {
  readonly stored: StoredValue
  readonly layer: ConfigLayer
  /** Where the value is stored, which is needed to decrypt a secret. */
  readonly place: SecretPlace
}

/** The location of a secret. Its ciphertext is bound to this location, and cannot be decrypted at another. */
export interface SecretPlace {
  readonly scope: string
  /** Undefined for a value of the scope itself, as opposed to an instance's override. */
  readonly instance?: string
  readonly key: string
}

export type MergedValues = ReadonlyMap<string, MergedValue>

/** Merges the global values, the service's values and the instance's overrides. For each key, the last one wins. */
export function mergeLayers(
  scopes: { readonly global: string; readonly service: string },
  global: StoredVersion,
  service: StoredVersion,
  instance: string | undefined,
): MergedValues {
  const merged = new Map<string, MergedValue>()
  for (const [key, stored] of Object.entries(global.values))
    merged.set(key, { stored, layer: 'global', place: { scope: scopes.global, key } })
  for (const [key, stored] of Object.entries(service.values))
    merged.set(key, { stored, layer: 'service', place: { scope: scopes.service, key } })
  if (instance !== undefined && Object.hasOwn(service.instances, instance)) {
    for (const [key, stored] of Object.entries(service.instances[instance] ?? {}))
      merged.set(key, { stored, layer: 'instance', place: { scope: scopes.service, instance, key } })
  }
  return new Map([...merged].toSorted(([a], [b]) => (a < b ? -1 : 1)))
}

/** The contents of a version with some values changed. */
export function changedContent(
  before: StoredVersion,
  change: { readonly instance?: string; readonly set: StoredValues; readonly unset: readonly string[] },
): Pick<StoredVersion, 'values' | 'instances'> {
  const { instance, set, unset } = change
  for (const key of Object.keys(set)) checkedKey('key', key)
  const oldLayer = layerOf(before, instance)
  for (const key of unset) {
    if (!Object.hasOwn(oldLayer, checkedKey('unset', key)))
      throw refusal(
        'not-found',
        `there is no value ${key} to unset${instance === undefined ? '' : ` at instance ${instance}`}${didYouMean(key, Object.keys(oldLayer))}`,
        { field: key },
      )
    if (Object.hasOwn(set, key))
      throw invalidArgument(key, 'set and unset', 'either set or unset in one change, not both')
  }
  const removed = new Set(unset)
  const layer = Object.fromEntries(
    Object.entries({ ...oldLayer, ...set }).filter(([key]) => !removed.has(key)),
  )
  if (instance === undefined) return { values: layer, instances: before.instances }
  registryName('instance', instance)
  const others = Object.entries(before.instances).filter(([id]) => id !== instance)
  const overrides = Object.keys(layer).length === 0 ? [] : [[instance, layer] as const]
  return { values: before.values, instances: Object.fromEntries([...others, ...overrides]) }
}

export function layerOf(version: StoredVersion, instance: string | undefined): StoredValues {
  if (instance === undefined) return version.values
  return Object.hasOwn(version.instances, instance) ? (version.instances[instance] ?? {}) : {}
}

/** One difference between two versions. */
export interface StoredDifference {
  readonly key: string
  readonly instance?: string
  readonly before?: StoredValue
  readonly after?: StoredValue
}

/** Lists the differences by layer, starting with the scope's own values, and then by key. */
export function differences(before: StoredVersion, after: StoredVersion): readonly StoredDifference[] {
  const instances = [
    ...new Set([...Object.keys(before.instances), ...Object.keys(after.instances)]),
  ].toSorted()
  return [undefined, ...instances].flatMap((instance) => {
    const oldLayer = layerOf(before, instance)
    const newLayer = layerOf(after, instance)
    const keys = [...new Set([...Object.keys(oldLayer), ...Object.keys(newLayer)])].toSorted()
    return keys.flatMap((key): StoredDifference[] => {
      const oldValue = Object.hasOwn(oldLayer, key) ? oldLayer[key] : undefined
      const newValue = Object.hasOwn(newLayer, key) ? newLayer[key] : undefined
      if (oldValue !== undefined && newValue !== undefined && isSameStored(oldValue, newValue)) return []
      return [{ key, instance, before: oldValue, after: newValue }]
    })
  })
}

/** Compares secrets by their ciphertext, so the same secret written twice counts as different. */
export function isSameStored(a: StoredValue, b: StoredValue): boolean {
  if ('value' in a && 'value' in b) return equalJson(a.value, b.value)
  return 'secret' in a && 'secret' in b && a.secret.data === b.secret.data
}
