// Where each file of the repository is shown. Paths always use `/`, and have no leading one.
import path from 'node:path'

export const languages = ['en', 'zh-CN'] as const
export type Language = (typeof languages)[number]

/** The landing page. It has no file of its own. */
export const home = ''
export const introduction = 'README.md'
export const contents = 'docs/README.md'
export const gettingStarted = 'docs/start/tutorial.md'
export const guide = 'docs/start/which-block.md'
/** Holds a generated page for each import path. */
export const apiFolder = 'docs/reference/api/'

const special: Readonly<Record<string, string>> = {
  [home]: 'index.html',
  [introduction]: 'introduction.html',
  [contents]: 'contents.html',
}

/** The address of a file, or of a folder if it ends with `/`, from the root of the site. */
export function addressOf(file: string, language: Language): string {
  return `${language === 'en' ? '' : `${language}/`}${special[file] ?? plainAddressOf(file)}`
}

function plainAddressOf(file: string): string {
  const isDocumentation = file.startsWith('docs/') && /(\.md|\/)$/.test(file)
  const inside = isDocumentation ? file.slice('docs/'.length) : `repository/${file}`
  return `${inside.replace(/(^|\/)(README\.md)?$/, '$1index').replace(/\.md$/, '')}.html`
}

/** Links are relative, so the site works below any path of a server, and without a server. */
export function linkBetween(from: string, to: string): string {
  return path.posix.relative(path.posix.dirname(from), to).split('/').map(encodeURIComponent).join('/')
}

/** Where the Chinese version of a page lies, if it can have one. */
export function translationOf(file: string): string | undefined {
  if (file === introduction) return 'README.zh-CN.md'
  return file.startsWith('docs/') ? `docs/zh-CN/${file.slice('docs/'.length)}` : undefined
}

export function originalOf(file: string): string {
  return file === 'README.zh-CN.md' ? introduction : file.replace(/^docs\/zh-CN\//, 'docs/')
}
