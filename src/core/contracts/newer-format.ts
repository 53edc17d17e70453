import { type AlthingError, refusal } from './errors.ts'

/** The error for data in a newer format. Verify the checksum first: damaged data is `corrupt`, and gets replaced. */
export function newerFormat(what: string, version: number, newest: number): AlthingError {
  return refusal(
    'incompatible-peer',
    `${what} has format ${version}, but this program reads up to ${newest}. A later release wrote it: use a newer Althing`,
    { version, newest },
  )
}

/** Throws {@link newerFormat} if `found` is a number above `newest`. */
export function refuseNewerFormat(what: string, found: unknown, newest: number): void {
  if (typeof found === 'number' && found > newest) throw newerFormat(what, found, newest)
}
