// The Markdown files that VitePress reads. The manual's links lead all over the repository, so each linked file gets a page too.
import path from 'node:path'
import { unescape } from 'node:querystring'
import MarkdownIt from 'markdown-it'
import {
  apiFolder,
  contents,
  introduction,
  type Language,
  originalOf,
  translationOf,
} from '../scripts/docs/addresses.ts'
import type { Repository } from '../scripts/docs/repository.ts'
import { anchorOf } from './markdown.ts'

const parser = new MarkdownIt()
// Links are looked up as they are written.
parser.normalizeLink = (link) => link

const special: Readonly<Record<string, string>> = {
  '': 'index.md',
  [introduction]: 'introduction.md',
  [contents]: 'contents.md',
}
const image = /\.(png|jpe?g|gif|webp|svg)$/

/** The Chinese site has the whole manual, in English where there is no translation. Sources and the API exist once. */
function isInBothLanguages(file: string): boolean {
  return file in special || (/^docs\/.*\.md$/.test(file) && !file.startsWith(apiFolder))
}

/** The path in the VitePress project of a file, of a folder (`src/`), or of the landing page (`''`). */
export function addressOf(file: string, language: Language): string {
  const locale = language !== 'en' && isInBothLanguages(file) ? `${language}/` : ''
  if (file in special) return `${locale}${special[file]}`
  const inside = /^docs\/.*\.md$/.test(file) ? file.slice('docs/'.length) : `repository/${file}`
  // VitePress skips hidden files, and takes brackets for a dynamic route.
  const plain = inside.replaceAll(/(?<=\/)\.|[^\w./-]/g, '_').replace(/\/(README\.md)?$/, '/index')
  return `${locale}${image.test(plain) ? plain : plain.replace(/(\.md)?$/, '.md')}`
}

/** For menus and frontmatter, where VitePress takes links from the root of the site. */
export function linkTo(file: string, language: Language): string {
  return `/${addressOf(file, language)}`
}

export function examplesOf(markdown: string): string[] {
  return parser
    .parse(markdown, {})
    .filter(({ type, info }) => type === 'fence' && ['ts', 'typescript'].includes(info.trim()))
    .map(({ content }) => content)
}

/** JSON is valid YAML. */
export function withFrontmatter(frontmatter: object, markdown: string): string {
  return `---\n${JSON.stringify(frontmatter)}\n---\n\n${markdown}`
}

export class Pages {
  /** Markdown, by address. */
  readonly texts = new Map<string, string>()
  /** Files of the repository, by address. */
  readonly images = new Map<string, string>()
  readonly problems = new Set<string>()
  readonly #repository: Repository
  readonly #generated: ReadonlyMap<string, string>
  /** It grows while links are followed. */
  readonly #files: Set<string>

  /** `generated` has Markdown to append to a page, which need not have a file. */
  constructor(repository: Repository, generated: ReadonlyMap<string, string> = new Map()) {
    this.#repository = repository
    this.#generated = generated
    this.#files = new Set([introduction, ...repository.pages(), ...generated.keys()])
    for (const file of this.#files) {
      const address = addressOf(file, 'en')
      if (this.texts.has(address)) this.problems.add(`${file}: another page is shown as ${address}`)
      if (image.test(file)) this.images.set(address, file)
      else this.texts.set(address, this.#englishPage(file))
      if (isInBothLanguages(file)) this.texts.set(addressOf(file, 'zh-CN'), this.#chinesePage(file))
    }
  }

  #englishPage(file: string): string {
    if (file.endsWith('.md')) return this.#withSiteLinks(file, 'en', this.#read(file))
    const frontmatter = { search: false, sidebar: false, aside: false, prev: false, next: false }
    return withFrontmatter(frontmatter, `# \`${file}\`\n\n${this.#listingOf(file)}`)
  }

  #listingOf(file: string): string {
    if (!file.endsWith('/')) {
      // Only examples get colours. The other sources are ten times as long, and highlighting is slow.
      const language = file.startsWith('docs/') ? path.posix.extname(file).slice(1) : 'text'
      return `~~~~~~${language}\n${this.#read(file).trimEnd()}\n~~~~~~\n`
    }
    const names = this.#repository.filesIn(file).map((each) => each.slice(file.length))
    const list = names.map((name) => `- [\`${name}\`](${encodeURI(name)})\n`).join('')
    return this.#withSiteLinks(file, 'en', list)
  }

  #chinesePage(file: string): string {
    const translation = this.#repository.find(translationOf(file) as string)
    if (translation === undefined) {
      const text = this.#withSiteLinks(file, 'zh-CN', this.#read(file))
      return withFrontmatter(
        { textLanguage: 'en' },
        `::: info 本页还没有中文翻译，以下是英文原文。\n:::\n\n${text}`,
      )
    }
    const text = this.#withSiteLinks(translation, 'zh-CN', this.#read(translation))
    const notice = '::: info 中文内容由模型翻译，如有出入，以英文为准。\n:::'
    return withFrontmatter({ anchors: anchorsOf(this.#read(file)) }, `${notice}\n\n${text}`)
  }

  /** Comments are dropped, because any other HTML is shown as text. */
  #read(file: string): string {
    const written = this.#repository.find(file) === undefined ? '' : this.#repository.read(file)
    if (!file.endsWith('.md')) return written
    return `${written.replaceAll(/^<!--.*-->$/gm, '')}\n${this.#generated.get(file) ?? ''}`
  }

  #withSiteLinks(file: string, language: Language, markdown: string): string {
    const links = new Map<string, string>()
    for (const token of parser.parse(markdown, {}).flatMap(({ children }) => children ?? [])) {
      const link = (token.attrGet('href') ?? token.attrGet('src'))?.toString()
      // An image on another host is looked up too, and so is refused.
      if (link !== undefined && (token.type === 'image' || !/^(#|[a-z]+:)/.test(link)))
        links.set(link, this.#follow(file, language, link))
    }
    return markdown.replaceAll(
      /(\]\(|^\[.+\]: )([^)\s]+)/gm,
      (_, lead, link) => lead + (links.get(link) ?? link),
    )
  }

  /** Returns the link within the site, or notes a problem. */
  #follow(from: string, language: Language, link: string): string {
    const [relative = '', anchor] = link.split('#')
    const wanted = path.posix.join(from.replace(/[^/]*$/, ''), unescape(relative))
    const found = this.#generated.has(wanted) ? wanted : this.#repository.find(wanted)
    if (found === undefined) {
      this.problems.add(`${from}: the link ${link} leads to no file of the repository`)
      return link
    }
    const file = originalOf(found)
    this.#files.add(file)
    // A page leaves its language only by a link to its own original or translation.
    const isSwitch = file === originalOf(from) && found !== from
    const to = addressOf(file, isSwitch ? (found === file ? 'en' : 'zh-CN') : language)
    const folder = path.posix.dirname(addressOf(originalOf(from), language))
    return `./${path.posix.relative(folder, to)}${anchor === undefined ? '' : `#${anchor}`}`
  }
}

function anchorsOf(markdown: string): string[] {
  const tokens = parser.parse(markdown, {})
  const names = tokens
    .filter((_, index) => tokens[index - 1]?.type === 'heading_open')
    .map(({ children }) => anchorOf((children ?? []).map(({ content }) => content).join('')))
  return names.map((name, index) => {
    const before = names.slice(0, index).filter((each) => each === name).length
    return before === 0 ? name : `${name}-${before}`
  })
}
