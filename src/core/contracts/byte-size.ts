import { invalidArgument } from './errors.ts'

/** A number of bytes, or a text such as `'512MiB'`. */
export type ByteSize = number | string

const byteUnits: Readonly<Record<string, number>> = {
  '': 1,
  K: 1024,
  M: 1024 ** 2,
  G: 1024 ** 3,
  T: 1024 ** 4,
}

/** Parses a size such as `512MiB` or `2GiB`, or a plain number of bytes. Throws `invalid-argument`. */
export function byteCount(field: string, text: ByteSize): number {
  const [, digits = '', unit = ''] = /^(\d+(?:\.\d+)?) ?(?:([KMGT])iB)?$/i.exec(String(text).trim()) ?? []
  const bytes = Math.round(Number(digits) * (byteUnits[unit.toUpperCase()] ?? 0))
  if (digits === '' || !Number.isSafeInteger(bytes) || bytes <= 0)
    throw invalidArgument(field, text, "a size such as '512MiB' or '2GiB'")
  return bytes
}

/** Formats a size for people, such as `1.4 MiB`. */
export function formatBytes(bytes: number): string {
  const units = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB']
  let value = bytes
  let unit = 0
  while (value >= 1_024 && unit < units.length - 1) {
    value /= 1_024
    unit++
  }
  return `${unit === 0 || value >= 100 ? Math.round(value) : Math.round(value * 10) / 10} ${units[unit]}`
}
