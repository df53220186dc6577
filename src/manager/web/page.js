(()=>{'use strict';
// The page works without this script: the filter is a form, and counts are links.
const all=(s,e=document)=>[...e.querySelectorAll(s)],one=s=>document.querySelector(s);
const element=(tag,textContent,more)=>Object.assign(document.createElement(tag),{textContent},more);
// Resolves a relative URL without the page's credentials, which fetch would reject.
const near=to=>new URL(to,location.origin+location.pathname);
const live=one('.live'),field=one('form[data-all] input');
// Formats a time in the page's zone, which need not be the viewer's.
const local=(ms,form)=>new Date(ms+live.dataset.offset*1e3).toLocaleString('en-GB',{...form,hour:'2-digit',minute:'2-digit',hourCycle:'h23',timeZone:'UTC'})+' '+live.dataset.zone;
// Filter in the browser if the page contains all targets.
let only='',said='';
// The original query. The URL is updated with the filter, so that it can be shared.
const asked=location.search;
const note=(text,state)=>{
  const query=new URLSearchParams(asked);
  for(const [key,value] of [['q',text],['state',state]])value?query.set(key,value):query.delete(key);
  const to=query.toString();
  history.replaceState(null,'',to?'?'+to:location.pathname);
};
const show=()=>{
  const text=field.value.trim(),word=text.toLowerCase(),on=word||only,rows=all('.t tbody tr');
  let found=0;
  for(const row of rows){
    const group=row.closest('.card>details')?.querySelector('summary:not(#g-) h3'),names=[row.cells[0].textContent,row.querySelector('a').dataset.t,group?.textContent];
    row.hidden=!(names.join(' ').toLowerCase().includes(word)&&(!only||row.classList.contains(only)));
    found+=!row.hidden;
  }
  // The server doesn't know which filter was clicked.
  for(const count of all('#v [data-is]'))count.dataset.is===only?count.setAttribute('aria-current','true'):count.removeAttribute('aria-current');
  for(const group of all('main>.card details')){
    group.was??=group.open;
    if(group.className)group.firstChild.hidden=on;
    group.hidden=!group.querySelector('tbody tr:not([hidden])');
    group.open=on?true:group.was;
  }
  const line=one('#f'),says=on?'Only '+[word&&'“'+text+'”',only=='muted'?'without alerts':only].filter(Boolean).join(', ')+': '+(found||'none')+' of '+rows.length+' targets':'';
  if(says===said)return;
  said=says;
  line.replaceChildren();
  if(on)line.append(element('span',says),' · ',element('a','Show all',{href:one('h1 a').href}));
  note(text,only);
};
if(field){
  field.addEventListener('input',show);
  field.form.addEventListener('submit',e=>e.preventDefault());
  one('#v').addEventListener('click',e=>{
    const a=e.target.closest('[data-is]');
    if(!a)return;
    e.preventDefault();
    only=only===a.dataset.is?'':a.dataset.is;
    show();
  });
}
// Show a bar's period and state on hover.
const looks={u:'no failures',p:'some failures',d:'down',m:'down in maintenance',x:'not measured',e:'before the start'};
addEventListener('pointermove',e=>{
  const path=e.target.closest('.g path');
  if(!path)return;
  const svg=path.parentNode,days=svg.getAttribute('aria-label').includes(' day');
  const step=days?864e5:36e5,at=(Math.floor(Date.now()/step)-Math.floor((svg.getBoundingClientRect().right-e.clientX)/4))*step;
  const when=days?'24 h from '+local(at,{day:'numeric',month:'short'}):local(at,{weekday:'short'});
  svg.parentNode.title=(path.hasAttribute('stroke-dasharray')?'':when+': ')+looks[path.getAttribute('class')];
});
// The browser adds the login to a silence. The header proves that this page asked for it.
addEventListener('click',async e=>{
  const link=e.target.closest('[data-for]');
  if(!link)return;
  e.preventDefault();
  const {target}=link.closest('[data-target]').dataset,long=link.dataset.for,headers={'X-Page-Origin':location.origin};
  const ask=long?{method:'POST',body:JSON.stringify(long=='up'?{target,until_up:true}:{target,for:long})}:{method:'DELETE'};
  // A live update replaces the text beside a row's link, so screen readers get it in a lasting place.
  const beside=link.parentNode.querySelector('small'),spoken=beside.matches('[role]')?beside:one('#said');
  const say=text=>{beside.textContent=spoken.textContent=text};
  say('');
  try{
    const answer=await fetch(near(one('h1 a').getAttribute('href')+'api/v1/silences'+(long?'':'?target='+target)),{...ask,headers,redirect:'error',referrerPolicy:'same-origin'});
    // A proxy may respond with its own error page.
    const isPlain=/plain/.test(answer.headers.get('Content-Type'));
    say(answer.status==401?'Not done: log in again':answer.ok?long?'Silenced '+(long=='up'?'until up':'for '+link.textContent):'Lifted':isPlain?await answer.text():'Not done: HTTP '+answer.status);
  }catch(error){say('Not done: '+error.message)}
});
// Apply updates in place, without moving, collapsing or reordering anything.
let last=Date.now(),began=0,lost=false,source;
const put=([[id,at],html])=>{
  const e=document.getElementById(id),part=at?e?.children[at-1]:e;
  if(!part)return;
  if(!at)return part.className=html;
  const held=part.contains(document.activeElement);
  // Only the server builds markup.
  part.innerHTML=html;
  if(held)part.querySelector('a')?.focus();
};
const lose=()=>{
  lost=true;
  const at=local(last),title=one('h2');
  one('#v').className='v unreachable lost';
  title.textContent='At '+at+' '+title.textContent.replace(/^(All|The|No|A|Internet) /,w=>w.toLowerCase()).replace(/ are /,' were ').replace(/ is /,' was ');
  live.className='live i slow';
  live.textContent='Not live since '+at+', trying again';
};
const open=()=>{
  began=Date.now();
  if(source)source.close();
  source=new EventSource(near((asked||'?')+'&live'));
  source.addEventListener('cells',e=>{
    last=Date.now();
    if(lost){lost=false;live.className='live i up';live.textContent='Live · 0 s ago'}
    const cells=JSON.parse(e.data);
    if(!cells.length)return;
    // The fleet has just gained its first targets.
    if(!one('.t')&&cells.some(([[id]])=>id.startsWith('t-')))return location.reload();
    cells.forEach(put);
    if(cells.some(([[id]])=>id==='v'))document.title=one('h2').textContent+document.title.slice(document.title.lastIndexOf(' · '));
    for(const rest of all('details.r')){
      const count=all('tbody tr',rest).length,up=all('tbody .up',rest).length,down=all('tr.down th a',rest).map(a=>a.textContent);
      const more=down.length>3?' and '+(down.length-3)+' more':'';
      const summary=rest.querySelector('span');
      summary.replaceChildren(element('small',(up<count?up+' of ':'')+count+' up'));
      if(down.length)summary.prepend(element('b','Down: '+down.slice(0,3).join(', ')+more,{className:'down'}));
    }
    if(field&&(only||field.value))show();
  });
};
open();
setInterval(()=>{
  const s=Math.floor((Date.now()-last)/1000);
  if(s<8)live.textContent='Live · '+s+' s ago';
  else{if(!lost)lose();if(Date.now()-began>3000)open()}
},1000);
})();
