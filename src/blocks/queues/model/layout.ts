// The store keys of the queue model, below the prefix of a queue:
//
//     head                    counts and limits. Every change writes it, so it guards all the others
//     meta                    the entries of `configure`
//     job/ID                  a job, with its body and note if they are short
//     body/ID  note/ID        long ones, which a change of state then need not rewrite
//     held/ID                 the fence of an active job, with all that its claim has changed
//     line/NAME/PLACE         the pages of the indexes
//     line/lane/KEY           the use that a key has made of its limits
//     news/events/PART        the events of the last change. The store's history has the earlier ones
//     news/notice/KIND        written to wake workers
//     news/idle/WORKER        a worker that waits for an offer
export const queuesRoot = '/althing/queues/'

export const prefixOf = (queue: string): string => `${queuesRoot}${queue}/`

export const idleKey = (worker: string): string => `news/idle/${worker}`

/** The prefixes of all keys that the model writes, except `news/`. */
export const modelKinds = ['head', 'meta', 'job/', 'body/', 'note/', 'held/', 'line/']

/** The key prefixes of a queue's sorted indexes. A place is an entry's sort key in one of them. */
export const lines = {
  /** Waiting jobs without a key, and those with one. */
  plain: 'line/p/',
  keyed: 'line/k/',
  /** Delayed jobs by the steady clock, and those by the wall clock. */
  delays: 'line/d/',
  moments: 'line/m/',
  blocked: 'line/b/',
  completed: 'line/c/',
  cancelled: 'line/x/',
  dead: 'line/f/',
  /** Keys that may start a job, and those that a limit holds back. */
  turns: 'line/t/',
  resting: 'line/r/',
  ofKey: (key: string): string => `line/of/${key}/`,
} as const

const zeroCode = 'm'.charCodeAt(0)

// Encodes an integer as text that sorts as numbers do: a letter for sign and length, then base 32. 40 becomes `o18`.
export function sortable(value: number): string {
  if (value === 0) return 'm'
  const digits = Math.abs(value).toString(32)
  if (value > 0) return String.fromCharCode(zeroCode + digits.length) + digits
  const inverted = digits.replace(/./g, (digit) => (31 - Number.parseInt(digit, 32)).toString(32))
  return String.fromCharCode(zeroCode - digits.length) + inverted
}

/** The text of the first number in a place. */
export function firstPart(place: string): string {
  return place.slice(0, 1 + Math.abs(place.charCodeAt(0) - zeroCode))
}

/** The first number of a place, or 0 if it is negative. */
export function timeOf(place: string): number {
  return place.charCodeAt(0) > zeroCode ? Number.parseInt(firstPart(place).slice(1), 32) : 0
}

/** Sorts after every place. */
export const lastPlace = '\u00ff'
