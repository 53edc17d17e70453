// A systematic Reed-Solomon code: data pieces are stored as they are, and any `data` pieces can rebuild the rest.
//
// Stored parity depends on the following, so it must never change. A place is a piece's index, with data first. Bytes
// are elements of GF(256) modulo 0x11d. Each byte of the parity piece at place p is the sum, over all data places d,
// of the byte at the same offset times 1 / (p xor d). These factors form a Cauchy matrix. All of its square
// submatrices are invertible, which is why any `data` pieces suffice.
//
// The code rebuilds pieces that are known to be missing. It does not detect damage, so verify checksums first.
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { inTermsOf, reciprocal } from './field.ts'
import { multiply } from './kernel.ts'

/** Each place needs its own element of the field. */
const maxPlaces = 256

/** Encodes and rebuilds pieces of equal length. It never modifies its arguments, and returns new buffers. */
export class ReedSolomon {
  readonly #data: number
  readonly #parity: number

  /** Takes the number of data and parity pieces: at least one of each, and at most 256 in all. */
  constructor(data: number, parity: number) {
    wholeNumber('data', data, 1, maxPlaces - 1)
    wholeNumber('parity', parity, 1, maxPlaces - data)
    this.#data = data
    this.#parity = parity
  }

  /** Returns the parity pieces, in the order of their places. */
  encode(data: readonly Uint8Array[]): Uint8Array[] {
    checkCount('data', data, this.#data)
    checkPieces('data', [...data.entries()])
    const rows = Array.from({ length: this.#parity }, (_, i) => this.#row(this.#data + i))
    return multiply(rows, data)
  }

  /** Returns the pieces at the `wanted` places. `pieces` has an entry for each place, `undefined` if it is missing. */
  rebuild(pieces: readonly (Uint8Array | undefined)[], wanted: readonly number[]): Uint8Array[] {
    const places = this.#data + this.#parity
    checkCount('pieces', pieces, places)
    const present = [...pieces.entries()].filter((entry): entry is Placed => entry[1] !== undefined)
    checkPieces('pieces', present)
    if (present.length < this.#data) {
      throw invalidArgument('the number of pieces present', present.length, `at least ${this.#data}`)
    }
    if (!Array.isArray(wanted)) throw invalidArgument('wanted', wanted, 'an array of piece indexes')
    for (const [i, place] of wanted.entries()) wholeNumber(`wanted[${i}]`, place, 0, places - 1)

    const sources = present.slice(0, this.#data)
    const rows = inTermsOf(
      sources.map(([place]) => this.#row(place)),
      wanted.filter((place) => pieces[place] === undefined).map((place) => this.#row(place)),
    )
    const rebuilt = multiply(
      rows,
      sources.map(([, piece]) => piece),
    )
    return wanted.map((place) => {
      const piece = pieces[place]
      // Not `slice`, which on a Buffer shares the memory.
      return piece === undefined ? (rebuilt.shift() as Uint8Array) : new Uint8Array(piece)
    })
  }

  /** The factors by which the data pieces add up to the piece at this place. */
  #row(place: number): Uint8Array {
    return Uint8Array.from({ length: this.#data }, (_, column) =>
      place < this.#data ? Number(place === column) : reciprocal(place ^ column),
    )
  }
}

type Placed = [place: number, piece: Uint8Array]

function checkCount(field: string, pieces: unknown, count: number): void {
  if (!Array.isArray(pieces)) throw invalidArgument(`the type of ${field}`, typeof pieces, 'an array')
  if (pieces.length !== count) throw invalidArgument(`${field}.length`, pieces.length, `${count}`)
}

function checkPieces(field: string, pieces: readonly Placed[]): void {
  for (const [place, piece] of pieces) {
    if (!(piece instanceof Uint8Array)) throw invalidArgument(`${field}[${place}]`, piece, 'a Uint8Array')
    const [firstPlace, { length }] = pieces[0] as Placed
    if (piece.length !== length) {
      throw invalidArgument(
        `${field}[${place}].length`,
        piece.length,
        `${length}, the length of ${field}[${firstPlace}]`,
      )
    }
  }
}
