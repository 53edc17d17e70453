import type { MapReduceJob } from 'althing/compute'

const word = /[A-Za-z]+/g

export const wordCount: MapReduceJob<string, string, number> = {
  map(line, emit) {
    for (const each of line.match(word) ?? []) emit(each, 1)
  },
  combine: (a, b) => a + b,
}

export const uncombined: typeof wordCount = {
  ...wordCount,
  combine: undefined,
  reduce: (_, ones, emit) => emit(ones.length),
}

/** Users and their orders, both as `USER REST`. */
export const join: MapReduceJob<string, string, string> = {
  map(line, emit) {
    const at = line.indexOf(' ')
    emit(line.slice(0, at), line.slice(at + 1))
  },
  reduce(_, rows, emit) {
    for (let i = 1; i < rows.length; i++) emit(`${rows[0]} ${rows[i]}`)
  },
  splitInput: 1,
}
