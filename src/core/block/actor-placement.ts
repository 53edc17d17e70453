// How an actor's id leads to its owner. Hosts write these keys, and gateways read them.
import { textHash } from '../base/text-hash.ts'
import { keySegment } from './names.ts'

export const actorsPrefix = '/althing/actors/'

/** `kind` holds `{ partitions }`. `owners`, followed by a partition's number, holds `{ instance }`. */
export function placementKeys(type: string): Record<'root' | 'kind' | 'owners', string> {
  const root = `${actorsPrefix}${keySegment('name', type)}/`
  return { root, kind: `${root}kind`, owners: `${root}live/owners/` }
}

export function partitionOf(id: string, partitions: number): number {
  return (textHash(id) >>> 0) % partitions
}
