import { invalidArgument } from '../../../../core/contracts/errors.ts'
import { maxReplaced } from '../../server/convergent-calls.ts'
import type { WriteId } from '../../../../protocols/convergent/entry.ts'

const contextForm = /^1(?:~[0-9a-z]{1,7}-[0-9a-z]{1,11})*$/

/** Names the versions that were read. A forged one can replace only versions that its writer may replace anyway. */
export function contextOf(versions: readonly WriteId[]): string {
  return ['1', ...versions.map(({ writer, stamp }) => `${writer.toString(36)}-${stamp.toString(36)}`)].join(
    '~',
  )
}

/** Throws `invalid-argument`. */
export function versionsIn(context: unknown): WriteId[] {
  const isContext =
    typeof context === 'string' && context.length <= 20 * maxReplaced && contextForm.test(context)
  const versions = (isContext ? context.split('~').slice(1) : []).map((name) => {
    const [writer = 0, stamp = 0] = name.split('-').map((part) => Number.parseInt(part, 36))
    return { writer, stamp }
  })
  if (
    isContext &&
    versions.length <= maxReplaced &&
    versions.every(({ stamp }) => Number.isSafeInteger(stamp))
  )
    return versions
  throw invalidArgument('replaces', context, 'the context that siblings() returned')
}
