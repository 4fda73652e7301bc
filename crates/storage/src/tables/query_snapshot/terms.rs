//! Uses the search index to avoid reading instances that lack a search's name or tags.
//!
//! The entries of an exact value are sorted by creation time, so a search in that order can *skip* to the next one. For prefixes, and
//! in the order of completion, a search can only *list* the candidates and sort them, which helps if there are few.
//!
//! The index is consulted only after the scan has rejected an instance, and less often each time that it does not help. A common
//! name therefore costs little more than a search without one.

use std::collections::BTreeSet;
use std::ops::Range;

use longhaul_engine::search::{Direction, InstanceSearch, Order, Text};
use longhaul_engine::{InstanceKey, TableFault};

use super::QuerySnapshot;
use super::merge::Merge;
use super::order::end;
use crate::fault::fault;
use crate::keys::search::{self, Field, Term};
use crate::tables::SearchIndex;

/// Maximum number of names, and of tags, that a search looks up. Each needs a cursor.
const TERMS_MAX: usize = 16;

/// Number of instances that a skip must pass to be worth its cost.
const USEFUL_SKIP: usize = 4;

/// The numbers of misses at which a search tries to list that many candidates. Reading them costs no more than the scan so far.
const LISTED: [usize; 5] = [4, 16, 64, 256, 1_024];

/// Ranges of the search index. Every matching instance has an entry in at least one of them.
type Clause = Vec<Range<Vec<u8>>>;

/// The indexed terms of one search. It has none while the index is incomplete.
pub(super) struct Terms<'a> {
    snapshot: &'a QuerySnapshot,
    direction: Direction,
    /// The clauses whose entries are in the order of the search, until the first skip turns them into `walks`.
    sorted: Vec<Clause>,
    walks: Vec<Merge<'a>>,
    unsorted: Vec<Clause>,
    /// Number of misses at which the next skip is due, and how many were allowed since the last one.
    skip_at: usize,
    backoff: usize,
}

impl<'a> Terms<'a> {
    pub(super) fn new(
        snapshot: &'a QuerySnapshot,
        wanted: &InstanceSearch,
        direction: Direction,
    ) -> Result<Self, TableFault> {
        let mut terms = Self {
            snapshot,
            direction,
            sorted: Vec::new(),
            walks: Vec::new(),
            unsorted: Vec::new(),
            skip_at: 1,
            backoff: 0,
        };
        if (wanted.names.is_empty() && wanted.tags.is_empty())
            || !SearchIndex::from_state(snapshot.rows.get(search::STATE)?).is_complete()
        {
            return Ok(terms);
        }
        let any = Text::Beginning(String::new());
        for tag in wanted.tags.iter().take(TERMS_MAX) {
            let value = tag.value.as_ref().unwrap_or(&any);
            terms.add(wanted, Field::Tag(&tag.key), std::slice::from_ref(value));
        }
        if (1..=TERMS_MAX).contains(&wanted.names.len()) {
            terms.add(wanted, Field::Name, &wanted.names);
        }
        Ok(terms)
    }

    fn add(&mut self, wanted: &InstanceSearch, field: Field<'_>, any_of: &[Text]) {
        let clause: Clause = any_of.iter().map(|it| range(wanted, field, it)).collect();
        if wanted.order == Order::Created && any_of.iter().all(|it| matches!(it, Text::Exact(_))) {
            self.sorted.push(clause);
        } else {
            self.unsorted.push(clause);
        }
    }

    /// Advances `scan` to the next stored instance that may match, if a skip is due after this many misses.
    pub(super) fn skip(
        &mut self,
        scan: &mut Merge<'_>,
        misses: usize,
        effort: &mut usize,
    ) -> Result<(), TableFault> {
        if misses < self.skip_at || (self.sorted.is_empty() && self.walks.is_empty()) {
            return Ok(());
        }
        let Some(mut target) = scan.next_position()? else {
            return Ok(());
        };
        for clause in std::mem::take(&mut self.sorted) {
            self.walks.push(Merge::by_term(
                self.snapshot,
                &clause,
                &target,
                self.direction,
            )?);
        }
        for walk in &mut self.walks {
            *effort += walk.skip_rows_to(&target)?;
            let Some(next) = walk.next_position()? else {
                return scan.skip_all_rows();
            };
            target = next;
        }
        let skipped = scan.skip_rows_to(&target)?;
        *effort += skipped;
        let is_useful = skipped >= USEFUL_SKIP;
        self.backoff = if is_useful { 0 } else { 2 * self.backoff + 1 };
        self.skip_at = misses + self.backoff;
        Ok(())
    }

    /// Returns all stored instances that may match, if an attempt is due after this many misses and there are few enough.
    pub(super) fn list(
        &self,
        misses: usize,
        effort: &mut usize,
    ) -> Result<Option<BTreeSet<InstanceKey>>, TableFault> {
        if LISTED.contains(&misses) {
            for clause in &self.unsorted {
                if let Some(keys) = self.owners(clause, misses)? {
                    return Ok(Some(keys));
                }
                *effort += misses;
            }
        }
        Ok(None)
    }

    /// Returns the instances with entries in these ranges, or `None` if there are more than `limit` entries.
    fn owners(
        &self,
        ranges: &[Range<Vec<u8>>],
        limit: usize,
    ) -> Result<Option<BTreeSet<InstanceKey>>, TableFault> {
        let mut owners = Vec::new();
        for range in ranges.iter().filter(|range| range.start < range.end) {
            // Retention leaves its deletion markers at the start of a range.
            let mut cursor = self.snapshot.rows.walk_back(range.clone())?;
            while let Some((entry, _)) = cursor.row() {
                if owners.len() == limit {
                    return Ok(None);
                }
                let (owner, ..) =
                    search::decode(entry).map_err(|corrupt| fault("search index", corrupt))?;
                owners.push(owner);
                cursor.advance()?;
            }
        }
        Ok(Some(BTreeSet::from_iter(owners)))
    }
}

/// Returns a range with the entries of all instances whose field matches `value`.
fn range(wanted: &InstanceSearch, field: Field<'_>, value: &Text) -> Range<Vec<u8>> {
    match value {
        Text::Exact(value) => {
            let lane = search::lane(wanted.hub, Term::new(field, value));
            let time = |at| search::encode_time(&lane, at);
            let start = wanted.created.from.map_or_else(|| lane.clone(), time);
            start..wanted.created.to.map_or_else(|| end(&lane), time)
        }
        Text::Beginning(prefix) => {
            let start = search::lanes_with_prefix(wanted.hub, field, prefix);
            let end = end(&start);
            start..end
        }
    }
}
