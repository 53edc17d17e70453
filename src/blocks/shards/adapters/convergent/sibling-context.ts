import { invalidArgument } from '../../../../core/contracts/errors.ts'
import { maxReplaced } from '../../server/convergent-calls.ts'
import type { WriteId } from '../../../../protocols/convergent/entry.ts'

/** A context is the format number 1, then `~WRITER-STAMP` in base 36 for each version, such as `1~2-kf3a~3-kf3b`. */
const contextPattern = /^1(?:~[0-9a-z]{1,7}-[0-9a-z]{1,11})*$/

/** Encodes the versions that were read. A forged context can replace only what its writer may replace anyway. */
export function contextOf(versions: readonly WriteId[]): string {
  const names = versions.map(({ writer, stamp }) => `${writer.toString(36)}-${stamp.toString(36)}`)
  return ['1', ...names].join('~')
}

/** Decodes a context that `contextOf` returned, or throws `invalid-argument`. */
export function versionsIn(context: unknown): WriteId[] {
  const isContext =
    typeof context === 'string' && context.length <= 20 * maxReplaced && contextPattern.test(context)
  const versions = (isContext ? context.split('~').slice(1) : []).map((name) => {
    const [writer = 0, stamp = 0] = name.split('-').map((part) => Number.parseInt(part, 36))
    return { writer, stamp }
  })
  const hasValidStamps = versions.every(({ stamp }) => Number.isSafeInteger(stamp))
  if (isContext && versions.length <= maxReplaced && hasValidStamps) return versions
  throw invalidArgument('replaces', context, 'the context that siblings() returned')
}
