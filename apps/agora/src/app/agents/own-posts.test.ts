import { expect, onTestFinished, test } from 'vitest'
import { open } from '../../althing.ts'
import { OwnPosts } from './own-posts.ts'
import type { FeedRecord } from './records.ts'

test.each([true, false])('a hidden post loses its cached text (its feed has times: %s)', async (hasTimes) => {
  const althing = await open('memory:', { accept: ['durable'] })
  onTestFinished(() => althing.close())
  const posts = new OwnPosts(althing, { unusedPictures: althing.queues.open<string>('pictures') })
  const feeds: FeedRecord = { posted: 0, posts: [] }
  const authors = althing.actors.open('authors', {
    state: { feeds },
    methods: {
      postAndHide(self) {
        const post = posts.add(self, { text: 'spam', atMs: 1 })
        if (!hasTimes) self.set('feeds', { posted: 1, posts: [] })
        posts.hide(self, post)
      },
      read: (self) => posts.get(self, 1),
    },
  })
  await authors.host()
  await authors.call('ada', 'postAndHide')
  expect(await authors.call('ada', 'read')).toMatchObject({ id: 'ada/1', text: '', hidden: true })
})
