import { refuseFence, unknownIn, warnOnce } from '../../core/contracts/known-options.ts'

/** Warns once for each unknown option, since BullMQ ignores those. Only an unsupported `fence` throws. */
export function warnOfUnknownOption(options: object, known: readonly string[]): void {
  const field = unknownIn(options, known)
  if (field === undefined) return
  refuseFence(options)
  warnOnce('ALTHING_UNKNOWN_OPTION', field, `${field} is not an option; the options are ${known.join(', ')}`)
}
