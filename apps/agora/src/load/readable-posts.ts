// The demo's posts, written for people. The benchmarks keep to `post-generator.ts`, whose lengths and words are part of their figures.

/** Each sentence contains its tag as a word, so a search for the topic finds it. */
const sayings: Readonly<Record<string, readonly string[]>> = {
  wisdom: [
    'Half of wisdom is knowing which question to leave for tomorrow.',
    'I went looking for wisdom and came home with a cheaper brand of olives.',
    'Wisdom arrives about a day after you needed it.',
    'My teacher sold wisdom by the hour, and the last ten minutes were always the best.',
    'There is more wisdom in a changed mind than in a won argument.',
    'Children ask why until our wisdom runs out, which takes three questions.',
  ],
  art: [
    'The new statue by the fountain is either great art or an unfinished delivery.',
    'Good art makes you late for whatever you were walking to.',
    'The potter says that art is what remains after the kiln has had its opinion.',
    'We argued about art all evening, and nobody looked at the painting.',
    'Every festival needs less speechmaking and more art.',
    'The art of the flute is mostly the patience of the neighbours.',
  ],
  politics: [
    'Politics is the craft of agreeing on a bridge before the river rises.',
    'The assembly spent four hours on politics and four minutes on the drains.',
    'In politics, the shortest speech is the one that people repeat.',
    'I would follow politics more closely if it walked in a straight line.',
    'We choose officials by lot, and our politics is no worse for it.',
    'All politics ends at the question of who repairs the harbour.',
  ],
  money: [
    'Money is a promise that strangers are willing to carry.',
    'I lent my cousin money, and now he takes the long way round the market.',
    'The fishmonger says that money smells better than his other stock.',
    'Counting money twice has never made me richer, only calmer.',
    'A city shows what it loves by where its money goes.',
    'Save money in summer, because winter accepts no excuses.',
  ],
  law: [
    'A law that nobody can read is only a rumour with a penalty.',
    'The new law on market stalls is longer than the market.',
    'Good law is boring, and I wish us many boring years.',
    'My neighbour knows the law on fences better than he knows his fence.',
    'Before we pass another law, let us find the last one.',
    'The law should weigh the same in every hand.',
  ],
  food: [
    'No food has ever improved on warm bread and a little oil.',
    'The food at the harbour is cheaper, and the gulls take their share.',
    'I trust any philosopher who stops talking when the food arrives.',
    'Lentils are honest food: they promise little and deliver it.',
    'Food tastes better when somebody else carried it up the hill.',
    'We should judge a festival by the food left for the musicians.',
  ],
  love: [
    'Love is remembering how somebody takes their wine.',
    'The poets say that love is a fire, but mine is more like a reliable stove.',
    'I wrote a poem about love, and she corrected the metre.',
    'Old love needs fewer words and better chairs.',
    'Nobody was ever argued into love, though many have tried.',
    'You can measure love in the errands that nobody mentions.',
  ],
  travel: [
    'Travel teaches you that every town has the best honey in the world.',
    'The best part of travel is the first sight of your own roof.',
    'I travel light, and then borrow everything.',
    'Never travel with a captain who is surprised by the weather.',
    'After a month of travel, I even missed the assembly.',
    'Maps make travel look flat, and my knees disagree.',
  ],
}

export const topics = Object.keys(sayings)

const endings = [
  '',
  'Does anybody disagree?',
  'I have been thinking about this all morning.',
  'Tell me why I am wrong.',
  'My grandmother said it better.',
  'That is all I learned today.',
  'Come to the fountain at noon if you want to argue.',
  'Ask me again after dinner.',
  'I said so last year, too.',
  'Somebody should carve that on a wall.',
]

/** Neighbours in the list differ in topic and saying, because an agent posts them in turn. */
export function readablePosts(): string[] {
  const all = Object.entries(sayings)
    .flatMap(([tag, texts]) => texts.map((text, place) => ({ tag, text, place })))
    .toSorted((a, b) => a.place - b.place)
  return endings.flatMap((_, round) =>
    all.map(({ tag, text }, i) =>
      [text, endings[(round + i) % endings.length], `#${tag}`].filter(Boolean).join(' '),
    ),
  )
}
