// Arithmetic in GF(256), modulo x^8 + x^4 + x^3 + x^2 + 1. Elements are bytes, and a sum is their xor.
import { assert } from '../../core/base/assert.ts'

const polynomial = 0x11d

/** Rows of equal length. */
export type Matrix = readonly Uint8Array[]

/** The powers of 2, which cover every element except 0. */
const powers = new Uint8Array(255)
const logarithms = new Uint8Array(256)
for (let exponent = 0, power = 1; exponent < 255; exponent++) {
  powers[exponent] = power
  logarithms[power] = exponent
  power = power < 0x80 ? power << 1 : (power << 1) ^ polynomial
}

export function times(a: number, b: number): number {
  if (a === 0 || b === 0) return 0
  return powers[((logarithms[a] as number) + (logarithms[b] as number)) % 255] as number
}

export function reciprocal(a: number): number {
  assert(a !== 0, '0 has no reciprocal')
  return powers[(255 - (logarithms[a] as number)) % 255] as number
}

/**
 * Returns `targets` times the inverse of `basis`: the factors that express each target row in the basis rows. It uses
 * Gauss-Jordan elimination by columns. The steps that turn `basis` into the identity turn `targets` into the result.
 */
export function inTermsOf(basis: Matrix, targets: Matrix): Matrix {
  const rows = [...basis, ...targets].map((row) => row.slice())
  for (let step = 0; step < basis.length; step++) {
    const row = rows[step] as Uint8Array
    if (row[step] === 0) {
      const pivot = row.findIndex((value, column) => column > step && value !== 0)
      assert(pivot >= 0, 'the rows of a basis are independent')
      addColumn(rows, pivot, 1, step)
    }
    const scale = reciprocal(row[step] as number)
    for (const each of rows) each[step] = times(each[step] as number, scale)
    for (const [column, value] of row.entries()) {
      if (column !== step && value !== 0) addColumn(rows, step, value, column)
    }
  }
  return rows.slice(basis.length)
}

function addColumn(rows: Matrix, from: number, factor: number, to: number): void {
  for (const row of rows) row[to] = (row[to] as number) ^ times(row[from] as number, factor)
}
