// Invents posts whose lengths, hashtags and word frequencies resemble short English prose. Change the numbers only together with the published figures.
import type { SeededRandom } from './seeded-random.ts'

/** Characters without hashtags: the shortest post, each decile, the longest. */
const lengthDeciles = [10, 60, 74, 89, 103, 122, 157, 203, 274, 355, 446]

const tagCounts = {
  wisdom: 90,
  art: 53,
  politics: 49,
  religion: 47,
  war: 45,
  death: 39,
  law: 37,
  money: 33,
  food: 20,
  love: 11,
}
const postCount = 715
const postsWithTwoTags = 75

const wordsOf = (text: string): readonly string[] => text.split(/\s+/)

const stems =
  wordsOf(`day way town road sea hand word home book rain sun night wind fire king song tree door ship star hill
  gold bird lamp salt moon wall bell snow field stone river bread horse cloud glass iron mill well path rope sand leaf wolf
  fox oak ink map key cup coin gate farm lake wave dust clay milk corn wool silk reed moss fern pine hawk crow bee owl ash
  sky ice fog dawn dusk tide shore cliff cave barn roof yard cart boat sail net drum horn clock wheel seed root rose plum`)
const verbs =
  wordsOf(`is has was had got met saw needs sees takes gives follows fears carries wants owes hides becomes
  buys calls leads lifts mends names moves opens pays reads rules saves seeks tests warms wins asks bends`)
const articles = wordsOf('the a this one no my our each that your some any its every their')
const links = wordsOf('of to in and for by with on beside at or as near under after')
const pronouns = wordsOf('it one all another')
const endings = wordsOf('like less ish ward')

/** A is an article, P a pronoun, N a noun, J an adjective, V a verb and L a linking word. */
const clauses = ['ANVAN', 'AJNVAN', 'ANLNVAN', 'ANLANVJ', 'ANVANLAN', 'NVNLP', 'PVNLP']

/** Zipf's law: low ranks are frequent, and most ranks are rare. A larger `offset` flattens the head. */
function rankBelow(count: number, random: SeededRandom, offset: number): number {
  return Math.floor(offset * (count / offset + 1) ** random.float() - offset)
}

const pick = (words: readonly string[], random: SeededRandom): string =>
  words[rankBelow(words.length, random, 0.6)] as string

/** The frequent nouns are stems, and the long tail consists of compounds. */
function noun(random: SeededRandom): string {
  const rank = rankBelow(stems.length ** 2, random, 1500)
  const row = Math.floor(rank / stems.length)
  return `${stems[rank % stems.length]}${row === 0 ? '' : stems[(rank + row) % stems.length]}`
}

function word(kind: string, random: SeededRandom): string {
  if (kind === 'N') return noun(random)
  if (kind === 'P') return pick(pronouns, random)
  if (kind === 'J') return `${noun(random)}${pick(endings, random)}`
  return pick(kind === 'A' ? articles : kind === 'V' ? verbs : links, random)
}

function sentence(random: SeededRandom): string {
  const clause = (): string =>
    Array.from(random.pick(clauses) as string, (kind) => word(kind, random)).join(' ')
  // The dash makes about one post in ten a string of two bytes a character.
  const joint = random.float() < 0.07 ? '—' : `, ${pick(['and', 'but', 'so', 'if', 'when', 'yet'], random)} `
  const text = random.float() < 0.6 ? `${clause()}${joint}${clause()}` : clause()
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`
}

function textOf(length: number, random: SeededRandom): string {
  let text = sentence(random)
  while (text.length < length) text += ` ${sentence(random)}`
  const end = text.indexOf(' ', length - 3)
  return end < 0 ? text : `${text.slice(0, end).replace(/[,.]( \w+)?$/, '')}.`
}

function lengthAt(quantile: number): number {
  const [low = 0, high = 0] = lengthDeciles.slice(Math.floor(quantile * 10))
  return Math.round(low + (high - low) * ((quantile * 10) % 1))
}

function shuffled<Item>(items: readonly Item[], random: SeededRandom): Item[] {
  const drawn = items.map((item) => ({ item, place: random.float() }))
  return drawn.sort((a, b) => a.place - b.place).map(({ item }) => item)
}

/** The same posts for the same seed. Each leaves room for a mention. */
export function generatePosts(random: SeededRandom): string[] {
  const tags = Object.entries(tagCounts).flatMap(([tag, count]) => Array<string>(count).fill(` #${tag}`))
  const secondTags = tags.splice(-postsWithTwoTags)
  const texts = Array.from({ length: postCount }, (_, i) => textOf(lengthAt(i / postCount), random))
  const posts = shuffled(texts, random).map((text, i) => `${text}${tags[i] ?? ''}${secondTags[i] ?? ''}`)
  return shuffled(posts, random)
}
