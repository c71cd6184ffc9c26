"""Videos: what happens between an upload and its playback.

A video is first inspected: its facts and a poster suffice to publish the post. Then it is made playable in
steps. H.264 and AAC that browsers can play are repackaged; everything else is encoded in pieces, which the
leader of the medium's partition hands to idle nodes.

| module | what it does |
|---|---|
| `recipes.py` | decides what is made of a video, and in which order |
| `fragments.py`, `playlists.py` | fragmented MP4 files, and the HLS and DASH playlists made from them |
| `parts_file.py` | in a worker process: the parts of an original as one file |
| `streams.py`, `filters.py` | … opens originals, and turns, scales and converts their pictures |
| `sound.py` | … chooses their sound, and mixes it to stereo |
| `inspection.py`, `encoder.py`, `repackager.py`, `segments.py` | … the kinds of jobs |
| `originals.py` | brings the parts of an original that a worker reads |
| `tasks.py`, `brake.py` | run a worker and store its files; pause it while photos are processed |
| `schedule.py` | decides which task begins next, and on which node |
| `idleness.py` | tells whether a node is idle |
| `control_video.py` | tells broken workers from broken videos |
| `runner.py` | runs the steps of all videos whose partitions this node leads |
| `remake.py` | begins them again for an old video |
| `early_copies.py` | has segments of videos that are still being copied |
| `index_cache.py` | keeps the indexes of videos that are played |
"""
