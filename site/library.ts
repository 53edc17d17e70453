// The pages of the site, and where their links lead. A file gets a page as soon as a link names it.
import path from 'node:path'
import { unescape } from 'node:querystring'
import { home, introduction, type Language, originalOf, translationOf } from '../scripts/docs/addresses.ts'
import { type Document, parse } from './markdown.ts'
import type { Repository } from '../scripts/docs/repository.ts'

export interface Target {
  readonly file: string
  /** Empty, or with its `#`. */
  readonly hash: string
  /** Set where a page links to its own other language. */
  readonly language?: Language
}

export class Library {
  readonly repository: Repository
  /** It grows while pages are written. */
  readonly files: Set<string>
  readonly problems = new Set<string>()
  /** The images that pages show. */
  readonly images = new Set<string>()
  readonly #generated = new Map<string, string>()
  readonly #documents = new Map<string, Document>()

  constructor(repository: Repository) {
    this.repository = repository
    this.files = new Set([home, introduction, ...repository.pages()])
  }

  /** Appends generated Markdown to a page, which need not have a file. */
  append(file: string, text: string): void {
    const written = this.repository.find(file) === undefined ? '' : this.repository.read(file)
    this.#generated.set(file, `${written}\n${text}`)
    this.#documents.delete(file)
    this.files.add(file)
  }

  /** Only images of the repository are shown, so the site loads nothing from other hosts. */
  image(from: string, source: string): string | undefined {
    const file = this.repository.find(path.posix.join(path.posix.dirname(from), unescape(source)))
    if (file === undefined || !/\.(png|jpe?g|gif|webp|svg)$/.test(file)) {
      this.problems.add(`${from}: ${source} is no image of the repository`)
      return undefined
    }
    this.images.add(file)
    return file
  }

  /** The English page, where there is none in this language. */
  document(file: string, language: Language): Document {
    const original = this.#parsed(file)
    const translation = language === 'en' ? undefined : translationOf(file)
    if (translation === undefined || this.repository.find(translation) === undefined) return original
    return this.#parsed(translation, original)
  }

  /** Notes a problem where the link leads nowhere. A link with a `title` leads to the first line of a source that has it. */
  follow(from: string, href: string, title?: string): Target | undefined {
    const [relative = '', anchor] = href.split('#')
    const beside = (file: string) =>
      relative === '' ? file : path.posix.join(path.posix.dirname(file), unescape(relative))
    const found = this.#find(beside(from)) ?? this.#find(beside(originalOf(from)))
    if (found === undefined) {
      this.problems.add(`${from}: the link ${href} leads to no file of the repository`)
      return undefined
    }
    const file = originalOf(found)
    this.files.add(file)
    const hash = anchor === undefined ? this.#lineWith(file, title) : `#${anchor}`
    if (found === from || file !== originalOf(from)) return { file, hash }
    return { file, hash, language: found === file ? 'en' : 'zh-CN' }
  }

  #find(file: string): string | undefined {
    return this.#generated.has(file) ? file : this.repository.find(file)
  }

  #lineWith(file: string, title: string | undefined): string {
    if (title === undefined || /(\.md|\/)$/.test(file)) return ''
    const index = this.repository
      .read(file)
      .split('\n')
      .findIndex((line) => line.includes(title))
    return index < 0 ? '' : `#L${index + 1}`
  }

  #parsed(file: string, original?: Document): Document {
    const document =
      this.#documents.get(file) ??
      parse(file, this.#generated.get(file) ?? this.repository.read(file), original)
    this.#documents.set(file, document)
    return document
  }
}
