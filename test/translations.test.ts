import { existsSync, readdirSync } from 'node:fs'
import path from 'node:path'
import { expect, test } from 'vitest'
import { readText, root } from './architecture/source-tree.ts'

const pages = (readdirSync(path.join(root, 'docs/zh-CN'), { recursive: true }) as string[])
  .filter((file) => file.endsWith('.md'))
  .map((file) => file.replaceAll('\\', '/'))

/** A fenced block, or indented lines after an empty one. */
const codeBlock = /^```.*\n[\s\S]*?^```$|(?<=\n\n) {4}.*(?:\n+ {4}.*)*/gm

/** What a page and its translation have in common. */
function shapeOf(file: string): { code: string[]; sections: string[] } {
  const text = readText(file)
  const sections = text.replaceAll(codeBlock, '').split(/^(?=#+ )/m)
  return {
    code: text.match(codeBlock) ?? [],
    sections: sections.map((section, at) => {
      const rows = section.match(/^\|/gm)?.length ?? 0
      return `${/^#*/.exec(section)?.[0]} heading ${at + 1}: ${rows} table rows`
    }),
  }
}

// A change of words alone is not noticed: see "Translations" in docs/internals/development.md.
test.each(pages)('docs/zh-CN/%s has the code, headings and table rows of its English page', (page) => {
  const [english, chinese] = [`docs/${page}`, `docs/zh-CN/${page}`]
  expect(existsSync(path.join(root, english)), `${english} is gone. Move or delete ${chinese} too`).toBe(true)
  expect(
    shapeOf(chinese),
    `Make the same change in ${chinese} as in ${english}: copy code unchanged, and translate the rest`,
  ).toEqual(shapeOf(english))
})
