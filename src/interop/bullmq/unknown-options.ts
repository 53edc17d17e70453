import { refuseFence, unknownIn, warnOnce } from '../../core/contracts/known-options.ts'

/** BullMQ ignores an option that it does not know, so this only warns, once for each name. It refuses a `fence`. */
export function warnOfUnknownOption(options: object, known: readonly string[]): void {
  const field = unknownIn(options, known)
  if (field === undefined) return
  refuseFence(options)
  warnOnce('ALTHING_UNKNOWN_OPTION', field, `${field} is not an option; the options are ${known.join(', ')}`)
}
