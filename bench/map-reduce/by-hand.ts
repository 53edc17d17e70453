// The same jobs in one process, with all keys in memory: `node by-hand.js JOB FILES... > OUTPUT`.
import { createReadStream } from 'node:fs'

async function* linesOf(file: string): AsyncGenerator<string[]> {
  let rest = ''
  for await (const piece of createReadStream(file, 'utf8')) {
    const lines = (rest + piece).split('\n')
    rest = lines.pop() as string
    yield lines
  }
  if (rest !== '') yield [rest]
}

const [job, first = '', second = ''] = process.argv.slice(2)
if (job === 'wordCount') {
  const counts = new Map<string, { count: number }>()
  for await (const lines of linesOf(first))
    for (const line of lines)
      for (const word of line.match(/[A-Za-z]+/g) ?? []) {
        const known = counts.get(word)
        if (known === undefined) counts.set(word, { count: 1 })
        else known.count += 1
      }
  process.stdout.write([...counts].map(([word, { count }]) => `${word} ${count}\n`).join(''))
} else {
  const users = new Map<string, string>()
  for await (const lines of linesOf(first))
    for (const line of lines) users.set(line.slice(0, line.indexOf(' ')), line)
  const joined = (line: string): string => {
    const at = line.indexOf(' ')
    return `${users.get(line.slice(0, at))}${line.slice(at)}\n`
  }
  for await (const lines of linesOf(second)) process.stdout.write(lines.map(joined).join(''))
}
