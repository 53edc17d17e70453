// The files that the site may show. Nothing outside the root is ever read.
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import path from 'node:path'
import { originalOf } from './addresses.ts'

/** What is not committed, and so must not be published. */
const unpublished = /^(\.\.|\.git|\.cache|dist|data)(\/|$)|(^|\/)node_modules(\/|$)/

export class Repository {
  readonly root: string

  constructor(root: string) {
    this.root = root
  }

  read(file: string): string {
    return readFileSync(path.join(this.root, file), 'utf8').replaceAll('\r\n', '\n')
  }

  /** The file to show for a path: the file itself, a folder's README, or the folder with a `/` at its end. */
  find(wanted: string): string | undefined {
    const file = path.posix.normalize(wanted).replace(/\/$/, '')
    if (unpublished.test(file) || !existsSync(path.join(this.root, file))) return undefined
    if (!statSync(path.join(this.root, file)).isDirectory()) return file
    return this.find(`${file}/README.md`) ?? `${file}/`
  }

  filesIn(folder: string): string[] {
    return readdirSync(path.join(this.root, folder))
      .toSorted()
      .flatMap((name) => this.find(`${folder}${name}`) ?? [])
  }

  /** Every English page below docs/. */
  pages(): string[] {
    return this.filesBelow('docs').filter((file) => file.endsWith('.md') && originalOf(file) === file)
  }

  filesBelow(folder: string): string[] {
    return readdirSync(path.join(this.root, folder), { recursive: true, encoding: 'utf8' })
      .map((file) => `${folder}/${file.replaceAll(path.sep, '/')}`)
      .toSorted()
  }

  /** All of src/ but the tests, as one text. */
  productCode(): string {
    return this.filesBelow('src')
      .filter((file) => file.endsWith('.ts') && !file.includes('.test'))
      .map((file) => this.read(file))
      .join('\n')
  }
}
