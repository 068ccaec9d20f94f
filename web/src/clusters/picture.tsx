import type {ComponentChildren, JSX} from 'preact'
import {useEffect, useRef} from 'preact/hooks'
import {ask} from '../api/client'
import type {Picture, PictureRequest} from '../api/types'
import {useLast, useLoaded, type Loaded} from '../data/load'
import {count} from '../data/runs'
import {Ago} from '../ui/time'
import {pathOf} from './links'
import {needs, type Cards} from './node_card'
import {shapes} from './shapes'

/** usePicture polls the picture of a cluster. When the request changes, it keeps the previous picture until the new one arrives. */
export function usePicture(cluster: string, request: PictureRequest, every = 2500): [Picture | undefined, Loaded<Picture>] {
  const loaded = useLoaded(JSON.stringify([cluster, request, every]), () => ask<Picture>(pathOf(cluster) + '/picture', request), every)
  return [useLast(loaded.value.value), loaded]
}

/** useReloadOnChange reloads a picture soon after the run's seq changes, at most twice a second. */
export function useReloadOnChange(again: () => void, seq: number): void {
  const timer = useRef(0)
  useEffect(() => {
    timer.current ||= window.setTimeout(() => {
      timer.current = 0
      again()
    }, 500)
  }, [seq])
  useEffect(
    () => () => {
      clearTimeout(timer.current)
      timer.current = 0
    },
    [again],
  )
}

interface Props extends Omit<Cards, 'nodes'> {
  picture: Picture
  /** Rendered between the heading and the nodes. */
  children?: ComponentChildren
}

/** Drawing is the picture of a cluster, with the age of its facts. */
export function Drawing({picture, children, ...cards}: Props): JSX.Element {
  const {datastores = [], versions = [], zones = [], shard_count: shards, observed_ts: observed} = picture
  const Shape = shapes[picture.shape]
  const size = [count(picture.total, 'node'), shards > 1 && count(shards, 'shard'), zones.length > 1 && zones.every(({value}) => value) && count(zones.length, 'zone')]
  return (
    <section class="card picture" aria-label="Picture of the cluster">
      <div class="line">
        {datastores.length > 0 && (
          <b>
            {datastores.map(({value}) => value).join(', ')} {versions.length === 1 && versions[0]!.value}
          </b>
        )}
        <span class="soft">{size.filter(Boolean).join(' · ')}</span>
        {versions.map(
          ({value, nodes, older}) =>
            older && (
              <span key={value} class="chip warn">
                {nodes.toLocaleString('en')} on the older {value}
              </span>
            ),
        )}
        {Object.entries(needs).map(
          ([need, [tone, words]]) =>
            picture.needs?.[need] && (
              <span key={need} class={'chip ' + tone}>
                {picture.needs[need].toLocaleString('en')} {words}
              </span>
            ),
        )}
        {observed && (
          <span class="soft age">
            oldest facts: <Ago ts={observed} />
          </span>
        )}
      </div>
      {children}
      <Shape picture={picture} cards={{...cards, nodes: new Map(picture.nodes.map((node) => [node.node_id, node]))}} />
    </section>
  )
}
