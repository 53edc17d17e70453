// What a page shows between top bar and sidebar, for each kind of file.
import path from 'node:path'
import { html, raw } from 'hono/html'
import { home } from '../scripts/docs/addresses.ts'
import { article } from './article.ts'
import { landing } from './landing.ts'
import type { Content } from './layout.ts'
import type { Place } from './place.ts'

export function contentOf(place: Place): Content {
  if (place.file === home) return landing(place)
  if (place.file.endsWith('/')) return folder(place)
  return place.file.endsWith('.md') ? page(place) : source(place)
}

function page(place: Place): Content {
  const { edition, file, text } = place
  const document = edition.library.document(file, edition.language)
  const isEnglish = document.file === file
  const notice = isEnglish
    ? html`<p class="notice untranslated">${text.notTranslated}</p>`
    : html`<p class="notice">${text.translated} <a href="${place.linkTo(file, 'en')}">${text.original}</a></p>`
  const body = html`${edition.language !== 'en' && notice}<article lang="${isEnglish ? 'en' : edition.language}">${raw(article(place, document))}</article>`
  return { kind: 'article', title: document.title, body, headings: document.headings }
}

function folder(place: Place): Content {
  const { library, language, navigation } = place.edition
  const links = library.repository.filesIn(place.file).map((file) => {
    const label = file.endsWith('.md') ? library.document(file, language).title : path.posix.basename(file)
    return html`<li><a href="${place.rewrite('', encodeURIComponent(file))}">${label}</a></li>`
  })
  const title =
    navigation.flatMap(({ items }) => items).find(({ file }) => file === place.file)?.label ?? place.file
  return {
    kind: 'article',
    title,
    body: html`<article><h1>${title}</h1><ul class="folder">${links}</ul></article>`,
  }
}

function source({ edition, file, text }: Place): Content {
  const code = edition.library.repository.read(file).trimEnd()
  const numbers = code.split('\n').map((_, index) => `<span id="L${index + 1}">${index + 1}</span>`)
  const language = path.posix.basename(file).split('.').at(-1)?.toLowerCase()
  const body = html`<article><h1>${file}</h1><div class="code" data-language="${language}"><div class="numbers" aria-hidden="true">${raw(numbers.join(''))}</div><pre tabindex="0" role="group" aria-label="${text.code}"><code>${code}</code></pre><button class="copy" type="button" data-copied="${text.copied}">${text.copy}</button></div></article>`
  return { kind: 'source', title: file, body }
}
