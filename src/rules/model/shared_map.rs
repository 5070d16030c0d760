//! A sorted map whose copies share all entries that neither has changed.
//!
//! The entries lie in short pages. The first change after a copy duplicates the list of pages, one page and one value.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::iter::FlatMap;
use std::ops::{Bound, Index, RangeBounds};
use std::sync::Arc;
use std::{fmt, slice};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A page is halved when it has this many entries.
const PAGE: usize = 64;

type Entry<K, V> = (K, Arc<V>);

/// Never empty.
type Page<K, V> = Arc<Vec<Entry<K, V>>>;

/// Reads and is stored like a `BTreeMap`, but `clone` is free.
#[derive(Clone)]
pub struct SharedMap<K, V> {
    pages: Arc<Vec<Page<K, V>>>,
    len: usize,
}

impl<K, V> SharedMap<K, V> {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter {
            entries: self.pages.iter().flat_map(|page| page.iter()),
            left: self.len,
        }
    }

    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> + ExactSizeIterator + Clone {
        self.iter().map(|(key, _)| key)
    }

    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + ExactSizeIterator + Clone {
        self.iter().map(|(_, value)| value)
    }

    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next_back()
    }

    /// The page and the place at which the key is, or else belongs.
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> (usize, Result<usize, usize>)
    where
        K: Borrow<Q>,
    {
        let after = self.pages.partition_point(|it| it[0].0.borrow() <= key);
        match after.checked_sub(1) {
            Some(page) => (
                page,
                self.pages[page].binary_search_by(|it| it.0.borrow().cmp(key)),
            ),
            None => (0, Err(0)),
        }
    }

    fn entry<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&Entry<K, V>>
    where
        K: Borrow<Q>,
    {
        let (page, place) = self.find(key);
        place.ok().map(|place| &self.pages[page][place])
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.entry(key).map(|(_, value)| &**value)
    }

    pub fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        self.entry(key).map(|(key, value)| (key, &**value))
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.entry(key).is_some()
    }

    /// The value as it is now, without a copy.
    pub fn shared<Q: Ord + ?Sized>(&self, key: &Q) -> Option<Arc<V>>
    where
        K: Borrow<Q>,
    {
        self.entry(key).map(|(_, value)| Arc::clone(value))
    }
}

impl<K: Ord + Clone, V: Clone> SharedMap<K, V> {
    pub fn range(&self, keys: impl RangeBounds<K>) -> impl Iterator<Item = (&K, &V)> {
        let (page, place) = match keys.start_bound() {
            Bound::Unbounded => (0, 0),
            Bound::Included(key) | Bound::Excluded(key) => match self.find(key) {
                (page, Ok(place)) if !keys.contains(key) => (page, place + 1),
                (page, Ok(place) | Err(place)) => (page, place),
            },
        };
        let entries = self.pages[page..].iter().flat_map(|page| page.iter());
        entries
            .skip(place)
            .take_while(move |(key, _)| keys.contains(key))
            .map(|(key, value)| (key, &**value))
    }

    /// The keys that were added, removed or borrowed mutably since `earlier` was copied, in order.
    ///
    /// If the maps are no copies of each other, these are the keys of both.
    pub fn changed_since(&self, earlier: &Self) -> Vec<K> {
        if Arc::ptr_eq(&self.pages, &earlier.pages) {
            return vec![];
        }
        let pages = [self.pages.iter(), earlier.pages.iter()];
        let pages = unshared(pages, |page| &page[0].0, Arc::ptr_eq);
        let entries = pages.map(|pages| pages.into_iter().flat_map(|page| page.iter()));
        let entries = unshared(entries, |entry| &entry.0, |a, b| Arc::ptr_eq(&a.1, &b.1));
        let mut keys: Vec<K> = entries.iter().flatten().map(|it| it.0.clone()).collect();
        keys.sort();
        keys.dedup();
        keys
    }

    /// A map with the entries that have these keys.
    #[must_use]
    pub fn select<'k>(&self, keys: impl IntoIterator<Item = &'k K>) -> Self
    where
        K: 'k,
    {
        let mut selected = Self::default();
        for (key, value) in keys.into_iter().filter_map(|key| self.entry(key)) {
            selected.put(key.clone(), Arc::clone(value));
        }
        selected
    }

    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let (page, place) = self.find(key);
        let place = place.ok()?;
        let page = Arc::make_mut(&mut Arc::make_mut(&mut self.pages)[page]);
        Some(Arc::make_mut(&mut page[place].1))
    }

    /// Copies every value that is shared.
    pub fn get_or_default(&mut self, key: &K) -> &mut V
    where
        V: Default,
    {
        if !self.contains_key(key) {
            self.insert(key.clone(), V::default());
        }
        self.get_mut(key).expect("the key is there")
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        let entries = Arc::make_mut(&mut self.pages)
            .iter_mut()
            .flat_map(Arc::make_mut);
        entries.map(|(_, value)| Arc::make_mut(value))
    }

    pub fn insert(&mut self, key: K, value: V) {
        self.put(key, Arc::new(value));
    }

    fn put(&mut self, key: K, value: Arc<V>) {
        let (number, place) = self.find(&key);
        let pages = Arc::make_mut(&mut self.pages);
        if pages.is_empty() {
            pages.push(Page::default());
        }
        let page = Arc::make_mut(&mut pages[number]);
        match place {
            Ok(place) => page[place].1 = value,
            Err(place) => {
                page.insert(place, (key, value));
                self.len += 1;
            }
        }
        if page.len() == PAGE {
            let second_half = page.split_off(PAGE / 2);
            page.shrink_to_fit();
            pages.insert(number + 1, Arc::new(second_half));
        }
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<Arc<V>>
    where
        K: Borrow<Q>,
    {
        let (page, place) = self.find(key);
        let place = place.ok()?;
        let pages = Arc::make_mut(&mut self.pages);
        let (_, value) = Arc::make_mut(&mut pages[page]).remove(place);
        if pages[page].is_empty() {
            pages.remove(page);
        }
        self.len -= 1;
        Some(value)
    }

    pub fn retain(&mut self, mut stays: impl FnMut(&K, &V) -> bool) {
        let gone = self.iter().filter(|(key, value)| !stays(key, value));
        for key in gone.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.remove(&key);
        }
    }
}

/// Two sorted lists, without the items that they share.
fn unshared<'a, T, K: Ord>(
    lists: [impl Iterator<Item = &'a T>; 2],
    key: impl Fn(&'a T) -> K,
    is_same: impl Fn(&T, &T) -> bool,
) -> [Vec<&'a T>; 2] {
    let [mut left, mut right] = lists.map(Iterator::peekable);
    let [mut only_left, mut only_right] = [vec![], vec![]];
    while let (Some(a), Some(b)) = (left.peek(), right.peek()) {
        if is_same(a, b) {
            left.next();
            right.next();
        } else if key(a) < key(b) {
            only_left.extend(left.next());
        } else {
            only_right.extend(right.next());
        }
    }
    only_left.extend(left);
    only_right.extend(right);
    [only_left, only_right]
}

type Entries<'a, K, V> = slice::Iter<'a, Entry<K, V>>;

type OpenPage<K, V> = fn(&Page<K, V>) -> Entries<'_, K, V>;

type AllEntries<'a, K, V> = FlatMap<slice::Iter<'a, Page<K, V>>, Entries<'a, K, V>, OpenPage<K, V>>;

/// The entries of a [`SharedMap`], in order.
pub struct Iter<'a, K, V> {
    entries: AllEntries<'a, K, V>,
    left: usize,
}

impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Self {
            entries: self.entries.clone(),
            left: self.left,
        }
    }
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        let (key, value) = self.entries.next()?;
        self.left -= 1;
        Some((key, value))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl<K, V> DoubleEndedIterator for Iter<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        let (key, value) = self.entries.next_back()?;
        self.left -= 1;
        Some((key, value))
    }
}

impl<K, V> ExactSizeIterator for Iter<'_, K, V> {}

impl<'a, K, V> IntoIterator for &'a SharedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<K, V> Default for SharedMap<K, V> {
    fn default() -> Self {
        Self {
            pages: Arc::default(),
            len: 0,
        }
    }
}

impl<K: Ord + Clone, V: Clone> FromIterator<(K, V)> for SharedMap<K, V> {
    fn from_iter<All: IntoIterator<Item = (K, V)>>(entries: All) -> Self {
        let mut map = Self::default();
        for (key, value) in entries {
            map.insert(key, value);
        }
        map
    }
}

impl<K: Borrow<Q>, V, Q: Ord + ?Sized> Index<&Q> for SharedMap<K, V> {
    type Output = V;

    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the map has the key")
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for SharedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().eq(other)
    }
}

impl<K: Eq, V: Eq> Eq for SharedMap<K, V> {}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SharedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl<K: Serialize, V: Serialize> Serialize for SharedMap<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self)
    }
}

impl<'de, K, V> Deserialize<'de> for SharedMap<K, V>
where
    K: Deserialize<'de> + Ord + Clone,
    V: Deserialize<'de> + Clone,
{
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut map = Self::default();
        for (key, value) in BTreeMap::deserialize(deserializer)? {
            map.put(key, value);
        }
        Ok(map)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn it_behaves_like_a_btree_map_and_knows_what_changed(
            rounds in vec(vec((0..4_u8, 0..400_u32, 1..70_u32), 0..4), 1..30),
        ) {
            let (mut map, mut plain) = (SharedMap::default(), BTreeMap::new());
            for (round, changes) in rounds.into_iter().enumerate() {
                let (earlier, earlier_plain) = (map.clone(), plain.clone());
                for (kind, first, count) in changes {
                    for key in first..first + count {
                        match (kind, plain.get_mut(&key)) {
                            (0, _) => prop_assert_eq!(map.remove(&key).map(|it| *it), plain.remove(&key)),
                            (1, Some(value)) => (*value, *map.get_mut(&key).unwrap()) = (round, round),
                            (1, None) => prop_assert!(map.get_mut(&key).is_none()),
                            _ => {
                                map.insert(key, round);
                                plain.insert(key, round);
                            }
                        }
                    }
                    let after = (Bound::Excluded(first), Bound::Unbounded);
                    prop_assert!(map.range(after).eq(plain.range(after)));
                    prop_assert!(map.range(first..first + 90).eq(plain.range(first..first + 90)));
                }
                prop_assert!(map.iter().rev().eq(plain.iter().rev()) && map.len() == plain.len());
                prop_assert!(earlier.iter().eq(&earlier_plain));
                let keys: BTreeSet<_> = plain.keys().chain(earlier_plain.keys()).copied().collect();
                let changed = keys.into_iter().filter(|key| plain.get(key) != earlier_plain.get(key));
                prop_assert_eq!(map.changed_since(&earlier), changed.collect::<Vec<_>>());
            }
        }
    }
}
