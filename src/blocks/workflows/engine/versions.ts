// A definition may keep the functions of its earlier versions. A run ends on the version that it has recorded, and one
// that has recorded none is of version 1.
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import type { WorkflowDefinition } from './definition.ts'

type Body = WorkflowDefinition['body']
type Versions = Pick<WorkflowDefinition, 'body' | 'version' | 'earlier'>

/** The definition has no function for the run's version. */
export class MissingVersion extends Error {}

export const maxVersion = 2 ** 31 - 1

/** Checks the options of a definition. Throws `invalid-argument`. */
export function checkedVersions(options: {
  readonly version?: number | undefined
  readonly earlier?: Readonly<Record<number, unknown>> | undefined
}): Omit<Versions, 'body'> {
  const version =
    options.version === undefined ? undefined : wholeNumber('version', options.version, 1, maxVersion)
  if (options.earlier === undefined) return { version }
  if (version === undefined) throw invalidArgument('version', version, 'a number, if you set earlier')
  if (typeof options.earlier !== 'object' || options.earlier === null || options.earlier instanceof Map)
    throw invalidArgument('earlier', typeof options.earlier, 'an object such as { 1: firstFunction }')
  const earlier = new Map<number, Body>()
  for (const [key, body] of Object.entries(options.earlier)) {
    if (!/^[1-9]\d*$/.test(key) || Number(key) >= version)
      throw invalidArgument('earlier', key, `versions from 1 that are below ${version}`)
    if (typeof body !== 'function') throw invalidArgument(`earlier.${key}`, body, 'an async function')
    earlier.set(Number(key), body as Body)
  }
  return { version, earlier }
}

/** The versions that the definition has, oldest first. */
export function versionsOf({ version = 1, earlier }: Versions): number[] {
  return [...(earlier?.keys() ?? []), version]
}

/** The function for runs of this version. Throws {@link MissingVersion}. */
export function bodyOf(definition: Versions, version: number): Body {
  const newest = definition.version ?? 1
  const body = version === newest ? definition.body : definition.earlier?.get(version)
  if (body !== undefined) return body
  const advice =
    version > newest ? 'Deploy that version again' : 'Add its function to earlier, or upgrade the run'
  throw new MissingVersion(
    `the run needs version ${version}, but the code has ${versionsOf(definition).join(', ')}. ${advice}`,
  )
}
