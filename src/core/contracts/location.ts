import { invalidArgument } from './errors.ts'

/** A node's failure domain. A node without a region or zone counts as having its own. */
export interface NodeLocation {
  /** The node's geographic region, which may fail as a whole. */
  readonly region?: string
  /** A rack or data centre within the region. */
  readonly zone?: string
}

/** A leader-region setting that means the region with the most writes. No real region has this name. */
export const writersRegion = 'writers'

const namePattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/
const nameForm = "1 to 63 letters, digits, '.', '_' and '-', the first a letter or digit"

export function isLocationName(name: unknown): name is string {
  return typeof name === 'string' && namePattern.test(name)
}

/** Returns a valid region name, or throws `invalid-argument`. */
export function checkRegion(field: string, region: unknown): string {
  if (isLocationName(region) && region !== writersRegion) return region
  throw invalidArgument(field, region, `${nameForm}, and not '${writersRegion}'`)
}

/** Throws `invalid-argument`. `prefix` goes before the names of the fields, such as `--`. */
export function checkLocation({ region, zone }: NodeLocation, prefix = ''): NodeLocation {
  if (region !== undefined) checkRegion(`${prefix}region`, region)
  if (zone !== undefined && !isLocationName(zone)) throw invalidArgument(`${prefix}zone`, zone, nameForm)
  return locationOf({ region, zone })
}

/** Copies only the region and the zone, and only if they are set. */
export function locationOf({ region, zone }: NodeLocation): NodeLocation {
  return { ...(region !== undefined && { region }), ...(zone !== undefined && { zone }) }
}

export function isLocated({ region, zone }: NodeLocation): boolean {
  return region !== undefined || zone !== undefined
}

/** For people: `eu/a`, `eu`, `a`, or `-`. */
export function shownLocation({ region, zone }: NodeLocation): string {
  return [region, zone].filter((name) => name !== undefined).join('/') || '-'
}
