// One page of the site in one language, with all that is needed to write it.
import { addressOf, type Language, linkBetween } from '../scripts/docs/addresses.ts'
import type { TypedExample } from '../scripts/docs/example-types.ts'
import type { Library } from './library.ts'
import type { Group } from './navigation.ts'
import { type Texts, texts } from './texts.ts'

/** What the pages of one language share. */
export interface Edition {
  readonly language: Language
  readonly library: Library
  readonly navigation: readonly Group[]
  readonly examples: ReadonlyMap<string, TypedExample>
}

export class Place {
  readonly edition: Edition
  readonly file: string
  readonly address: string
  readonly text: Texts

  constructor(edition: Edition, file: string) {
    this.edition = edition
    this.file = file
    this.address = addressOf(file, edition.language)
    this.text = texts[edition.language]
  }

  linkTo(file: string, language = this.edition.language): string {
    return linkBetween(this.address, addressOf(file, language))
  }

  asset(name: string): string {
    return linkBetween(this.address, `assets/${name}`)
  }

  /** A link as the file `from` has it, made to work from here. */
  rewrite(from: string, href: string, title?: string): string {
    if (/^([a-z][a-z+.-]*:|\/\/)/i.test(href)) return href
    const target = this.edition.library.follow(from, href, title)
    return target === undefined ? href : `${this.linkTo(target.file, target.language)}${target.hash}`
  }
}
