import { invalidArgument } from '../../core/contracts/errors.ts'

/** A group's id, from 1 to 2^32-1. Ids are never reused. Group 1 is the default store. */
export type GroupId = number

const maxGroupId = 2 ** 32 - 1

export function isGroupId(value: unknown): value is GroupId {
  return Number.isSafeInteger(value) && (value as number) >= 1 && (value as number) <= maxGroupId
}

export function checkGroupId(id: GroupId): void {
  if (!isGroupId(id)) throw invalidArgument('group', id, `an integer of 1 to ${maxGroupId}`)
}
