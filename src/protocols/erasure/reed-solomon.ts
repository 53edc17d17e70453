// A systematic Reed-Solomon code: data pieces stay as they are, and any `data` of all pieces give back the others.
//
// Stored parity depends on the following, so it must never change. Places count from 0, data first. Bytes are elements of GF(256) modulo 0x11d.
// Each byte of the parity piece at place p is the sum, over all data places d, of the byte at the same offset times 1 / (p xor d).
// These factors form a Cauchy matrix. Each square part of one has an inverse, which is why any `data` pieces suffice.
//
// The code fills in pieces that are known to be missing. It does not notice a damaged piece: check checksums first.
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { inTermsOf, reciprocal } from './field.ts'
import { multiply } from './kernel.ts'

/** Each place needs its own element of the field. */
const maxPlaces = 256

/** Pieces may have any length, but all the same. Arguments are only read, and results share memory with nothing. */
export class ReedSolomon {
  readonly #data: number
  readonly #parity: number

  /** At least one piece of each kind, and at most 256 together. */
  constructor(data: number, parity: number) {
    wholeNumber('data', data, 1, maxPlaces - 1)
    wholeNumber('parity', parity, 1, maxPlaces - data)
    this.#data = data
    this.#parity = parity
  }

  /** The parity pieces only, in the order of their places. */
  encode(data: readonly Uint8Array[]): Uint8Array[] {
    checkCount('data', data, this.#data)
    checkPieces('data', [...data.entries()])
    const rows = Array.from({ length: this.#parity }, (_, i) => this.#row(this.#data + i))
    return multiply(rows, data)
  }

  /** The pieces of the `wanted` places, in that order. `pieces` has an entry for each place: `undefined` where the piece is missing. */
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
