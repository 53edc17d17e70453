// How an actor's id leads to its owner. Hosts write these keys, gateways read them, and a cluster guards them.
import { textHash } from '../base/text-hash.ts'
import { keySegment } from './names.ts'

export const actorsPrefix = '/althing/actors/'

/** `kind` holds `{ partitions }`. `owners`, followed by a partition's number, holds `{ instance }`. */
export function placementKeys(type: string): Record<'root' | 'kind' | 'owners', string> {
  const root = `${actorsPrefix}${keySegment('name', type)}/`
  return { root, kind: `${root}kind`, owners: `${root}live/owners/` }
}

const hostKey = new RegExp(`^${actorsPrefix}[^/]*/live/hosts/`)

/** Whether the key is a host's record, whose `secret` lets a process call its actors. */
export function hasSecret(key: string): boolean {
  return hostKey.test(key)
}

export function partitionOf(id: string, partitions: number): number {
  return (textHash(id) >>> 0) % partitions
}
