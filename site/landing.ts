// The landing page. Its example is the README's, and its problems and pages come from the guide and the index.
import { html, raw } from 'hono/html'
import { gettingStarted, guide, introduction } from '../scripts/docs/addresses.ts'
import { code } from './article.ts'
import { isExample } from './code-block.ts'
import type { Content, Html } from './layout.ts'
import { sectionsOf } from './markdown.ts'
import type { Place } from './place.ts'

export function landing(place: Place): Content {
  const { text, edition } = place
  const example = edition.library.document(introduction, 'en').tokens.find(isExample)
  const features = text.features.map(
    ([file, title, words]) =>
      html`<a class="card" href="${place.rewrite('', file)}"><h2>${title}</h2><p>${words}</p></a>`,
  )
  const groups = edition.navigation
    .slice(1)
    .map(
      ({ title, items }) =>
        html`<div><h3>${title}</h3><p>${items.map(({ file, label }) => html`<a href="${place.linkTo(file)}">${label}</a>`)}</p></div>`,
    )
  const body = html`<section class="hero">
<div>
<h1><span>Althing</span> ${text.slogan}</h1>
<p>${text.tagline}</p>
<a class="button primary" href="${place.linkTo(gettingStarted)}">${text.getStarted}</a>
<a class="button" href="${place.linkTo(guide)}">${text.guide}</a>
</div>
${example && html`<figure>${raw(code(place, example))}<figcaption>${text.hoverHint}</figcaption></figure>`}
</section>
<section class="features">${features}</section>
<section class="band"><h2>${text.guide}</h2><p>${text.guideLead}</p>
<div class="problems">${problems(place)}</div>
<a class="button" href="${place.linkTo(guide)}">${text.allProblems}</a></section>
<section class="band"><h2>${text.explore}</h2><div class="groups">${groups}</div></section>
<footer class="colophon">${text.translated} <a href="${place.asset('licenses.txt')}">${text.licences}</a></footer>`
  return { kind: 'landing', title: `Althing: ${text.slogan}`, body }
}

/** The first problem of each section. */
function problems(place: Place): Html[] {
  const document = place.edition.library.document(guide, place.edition.language)
  return sectionsOf(document).flatMap(({ heading, entries: [entry] }) => {
    const link = entry?.links[0]
    if (entry === undefined || link === undefined) return []
    const href = place.rewrite(document.file, link.href)
    return [
      html`<a class="card" href="${href}"><small>${heading.text}</small><p>${entry.text}</p><b>${link.text}</b></a>`,
    ]
  })
}
